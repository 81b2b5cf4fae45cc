package unit

import (
	"fmt"
	"slices"
	"strings"

	"drover/internal/model/workload"
	"drover/worker/doctor/check"
	"drover/worker/driver/supervisor"
)

// remedy is an obstacle to moving a service, with the unit lines that remove it.
type remedy struct {
	what  string
	lines []string
}

// remedies returns all that a service's unit has to set, so that one restart is enough.
func remedies(tree *check.Tree, w supervisor.Watch) (all []remedy) {
	if tree.Inv.OwnMountNS && !tree.UsesPlaceholder && len(w.Sandbox) > 0 { // CRIU cannot dump mounts that propagate from the host's
		all = append(all, remedy{what: "a sandbox that no other host can make for it", lines: w.Unseated()})
	}
	// On arm64, CRIU's code in a process shares its pages with its data (compel/arch/aarch64/scripts/compel-pack.lds.S).
	if onARM64 := slices.Contains(tree.Inv.CPU.Features, "asimd"); onARM64 && check.DeniesWriteExec(tree) {
		all = append(all, remedy{what: "a ban on writable code, which CRIU needs on arm64", lines: []string{"MemoryDenyWriteExecute=no"}})
	}
	return all
}

// checkRemedies refuses a service whose unit must change, and gives one command that changes it. The finding goes
// first, because a refused move prints only the first fix.
func checkRemedies(f *check.Findings, all []remedy, service supervisor.Service) {
	if len(all) == 0 || service.Name == "" {
		return
	}
	var whats, words []string
	for _, r := range all {
		whats = append(whats, r.what)
		for _, line := range r.lines {
			words = append(words, workload.ShellWord(line))
		}
	}
	command := fmt.Sprintf(`mkdir -p %[1]s && printf '%%s\n' '[Service]' %[2]s >> %[1]s/movable.conf && systemctl daemon-reload && systemctl restart %[3]s`,
		workload.ShellWord("/etc/systemd/system/"+service.Name+".d"), strings.Join(words, " "), workload.ShellWord(service.Name))
	first := &check.Findings{Host: f.Host}
	first.Refuse("unit", fmt.Sprintf("on %s: `%s`", f.Host, command),
		"%s has what cannot move: %s", service, strings.Join(whats, ", "))
	f.List = append(first.List, f.List...)
}
