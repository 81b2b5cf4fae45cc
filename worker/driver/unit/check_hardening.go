package unit

import (
	"slices"
	"strings"

	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/driver/container/manager"
	"drover/worker/driver/supervisor"
)

// settingOf returns the name in a line of a unit.
func settingOf(line string) string {
	name, _, _ := strings.Cut(line, "=")
	return strings.TrimSpace(name)
}

// setBy returns one of the files for each line of hardening that they set, by the name of its setting.
func setBy(hardening []string, files []manager.UnitFile) map[string]string {
	all := map[string]string{}
	for _, file := range files {
		for line := range strings.Lines(string(file.Content)) {
			name := settingOf(line)
			if slices.ContainsFunc(hardening, func(h string) bool { return settingOf(h) == name }) {
				all[name] = file.Path
			}
		}
	}
	return all
}

// CheckHardening compares the unit's sandbox settings on both hosts. They must match if the target's systemd builds the
// sandbox into which the tree is restored. Otherwise the next start here must be no less confined.
func (dst *TargetCheck) CheckHardening(f *check.Findings, inv workerapi.Inventory) {
	if !dst.HasUnit() {
		return
	}
	without := func(all, others []string) []string {
		return slices.DeleteFunc(slices.Clone(all), func(line string) bool { return slices.Contains(others, line) })
	}
	here := strings.FieldsFunc(dst.Unit.Hardening, func(r rune) bool { return r == '\n' })
	lacks, more := without(inv.Hardening, here), without(here, inv.Hardening)
	fix := "compare `systemctl cat " + inv.Unit + "` on both hosts, and copy the drop-ins"
	if inv.Options.Seated { // the sandbox is made before the start files come
		for i, lines := range [][]string{lacks, more} {
			if lines = slices.DeleteFunc(slices.Clone(lines), supervisor.IsKeptByTree); len(lines) > 0 {
				f.Refuse("hardening", fix, "%s has %s only on %s, so the service would be confined in another way", inv.Unit, check.Some(lines), []string{inv.Host, f.Host}[i])
				return
			}
		}
	}
	lacks = slices.DeleteFunc(lacks, func(line string) bool { return dst.gets(inv.UnitOutline.SetBy[settingOf(line)]) })
	switch {
	case len(lacks) > 0:
		f.Undecided("hardening", "confinement:"+inv.Unit, fix, "%s lacks %s here, so it would be less confined after its next start", inv.Unit, check.Some(lacks))
	case inv.Options.Seated:
		f.OK("hardening", "systemd makes the same sandbox here, and the service is restored into it")
	}
}
