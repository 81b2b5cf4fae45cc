package attached

import (
	"os"
	"strings"

	"drover/internal/linux/proc"
	workerapi "drover/worker/api"
	"drover/worker/internal/prepare"
	"drover/worker/internal/state/records"
)

const packagesCheck = "packages"

// packagesOf returns the versions of the packages with which a tree was started. A tree that has moved here live may be
// older than this host's packages, and must still be able to go to a host that awaits its patches.
func packagesOf(r records.Record, v survey, inv workerapi.Inventory) map[string]string {
	if r.Spec.Traits().OwnRoot {
		return nil
	}
	if !r.Began.IsZero() && len(r.Packages) > 0 {
		return r.Packages
	}
	files := []string{v.unitFile}
	for _, p := range inv.Processes {
		program, _ := os.Readlink(proc.Path(p.Host, "exe")) // a process that has ended has none
		files = append(files, strings.TrimSuffix(program, " (deleted)"))
	}
	return prepare.Versions(files)
}

// addOlderPackages refuses a host on which the next start would run an earlier version, which may not read the service's
// data, or lack a security patch.
func (f *findings) addOlderPackages(inv workerapi.Inventory) {
	for _, p := range prepare.Older(inv.Packages) {
		f.undecided(packagesCheck, "package:"+p.Name, "upgrade it here, from the source that "+inv.Host+" has it from",
			"the next start here would go back from %s %s to %s", p.Name, p.There, p.Here)
	}
}
