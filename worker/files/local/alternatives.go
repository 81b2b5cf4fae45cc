package local

import (
	"context"
	"maps"
	"os"
	"os/exec"
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/worker/files/inventory"
)

// Packages choose what a name such as java or php runs, unless an administrator has done that with update-alternatives.
// Such choices move one by one.
const (
	alternativesDir = "/etc/alternatives"
	alternativesDB  = "/var/lib/dpkg/alternatives/"
)

// choices has, by the name of an alternative, the program that an administrator has chosen.
type choices map[string]string

// choices returns those that go along with the subject.
func (s *sorter) choices() (all choices) {
	if s.stays(alternativesDir) || s.ownsRoot {
		return nil
	}
	entries, _ := os.ReadDir(s.c.root + alternativesDB) // a host without dpkg has none
	for _, e := range entries {
		if text, _ := os.ReadFile(s.c.root + alternativesDB + e.Name()); strings.HasPrefix(string(text), "manual\n") {
			all = orEmpty(all)
			all[e.Name()] = s.c.chosen(e.Name())
		}
	}
	return all
}

// chosen returns what an alternative leads to on this host, or "".
func (c *Controller) chosen(name string) string {
	to, _ := os.Readlink(c.root + alternativesDir + "/" + name)
	return to
}

// missingChoices returns those of an outline that this host can make, and is to make. One with services of its own makes
// none unasked: the error says that the workload runs a program which it has not chosen.
func (t *target) missingChoices(o Outline) (all choices, _ error) {
	programs := inventory.PathsOf(o.Claims.Programs...)
	for _, name := range slices.Sorted(maps.Keys(o.Choices)) {
		program := o.Choices[name]
		text, _ := os.ReadFile(t.c.root + alternativesDB + name) // without its package there is nothing to choose
		switch {
		case strings.Contains(name, "/"), !slices.Contains(strings.Split(string(text), "\n"), program), t.c.chosen(name) == program:
		case t.untouchable.Has(alternativesDir):
		case t.isReplacement, o.TakesChoices:
			all = orEmpty(all)
			all[name] = program
		case programs.Has(program):
			return nil, errs.New(errs.Refused, "%s is %s here, and was set to %s on %s", name, t.c.chosen(name), program, t.from).
				WithNext("to set it here too, run %s; to let each host keep its own, %s", t.toTake(alternativesDir), t.toStay(alternativesDir))
		}
	}
	return all, nil
}

// choose makes choices. A rollback leaves them.
func (c *Controller) choose(ctx context.Context, all choices) error {
	for name, program := range all {
		words := []string{"--set", name, program}
		if c.root != "" {
			words = append([]string{"--root", c.root}, words...)
		}
		if said, err := exec.CommandContext(ctx, "/usr/bin/update-alternatives", words...).CombinedOutput(); err != nil { //nolint:gosec // the host has both
			return errs.New(errs.Failed, "set %s to %s: %w: %s", name, program, err, strings.TrimSpace(string(said)))
		}
	}
	return nil
}
