package prepare

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// plan is what a host lacks.
type plan struct {
	steps []step
	notes []string
}

// step is a missing thing, and the command that adds it, if one does.
type step struct {
	workerapi.Missing
	command []string
}

// add notes that a workload lacks something.
func (p *plan) add(n workerapi.Needs, m workerapi.Missing, command ...string) {
	i := slices.IndexFunc(p.steps, func(s step) bool { return s.Kind == m.Kind && s.Name == m.Name })
	if i < 0 {
		i, p.steps = len(p.steps), append(p.steps, step{m, command})
	}
	s := &p.steps[i]
	if s.Workloads = appendNew(s.Workloads, n.Workload); m.Blocks {
		s.Detail, s.ByHand, s.Blocks = m.Detail, m.ByHand, true
	}
}

// doable returns the steps of some kinds that need no person.
func (p *plan) doable(kinds ...workerapi.MissingKind) []step {
	return slices.DeleteFunc(slices.Clone(p.steps), func(s step) bool { return s.ByHand != "" || !slices.Contains(kinds, s.Kind) })
}

func (p *plan) isBlocked() bool {
	return slices.ContainsFunc(p.steps, func(s step) bool { return s.Blocks })
}

func (p *plan) report() workerapi.PrepareReport {
	r := workerapi.PrepareReport{Notes: p.notes}
	for _, s := range p.steps {
		r.Missing = append(r.Missing, s.Missing)
	}
	return r
}

// compare returns what this host lacks. It changes nothing.
func (t *Target) compare(ctx context.Context, needs []workerapi.Needs) (*plan, error) {
	here, err := t.Workloads(ctx)
	if err != nil {
		return nil, err
	}
	p := &plan{}
	if needs, err = p.addUnits(ctx, t.Host, here, needs); err != nil {
		return nil, err
	}
	p.addAccounts(readAccounts(), needs)
	p.addPackages(readDatabase(dpkgDir), hasApt(), needs)
	for _, n := range needs {
		for _, line := range n.Locales {
			if !hasLocale(ctx, line) {
				p.add(n, workerapi.Missing{Kind: workerapi.MissingLocale, Name: line})
			}
		}
		p.addFiles(n, Volumes(here))
	}
	return p, p.addDaemons(ctx, needs)
}

func (p *plan) addPackages(d database, withApt bool, needs []workerapi.Needs) {
	for _, n := range needs {
		for _, want := range n.Packages {
			if !d.lacks(want) || want.ModuleOf != "" && slices.ContainsFunc(n.Packages, func(other workerapi.NeededPackage) bool {
				return other.Name == want.Name && other.ModuleOf == ""
			}) {
				continue
			}
			m := workerapi.Missing{Kind: workerapi.MissingPackage, Name: cmp.Or(want.Name, want.For), Detail: "for " + want.For}
			switch {
			case want.ModuleOf != "" && !withApt:
				p.notes = appendNew(p.notes, fmt.Sprintf("%s may also load the package %s", n.Workload, want.Name))
				continue
			case want.ModuleOf != "":
				m.Kind, m.Detail = workerapi.MissingModule, "for "+want.ModuleOf
			case want.Name == "":
				m.Detail, m.ByHand = "its package is not known", "install what has these files, and leave its services disabled"
			case !withApt:
				m.ByHand, m.Blocks = "there is no apt: make the listed users first, then install these, and leave their services disabled", true
			}
			p.add(n, m)
		}
	}
}

// markUnavailable leaves the packages that apt cannot get to a person. For a module, a note is enough.
func (p *plan) markUnavailable(names []string) {
	p.steps = slices.DeleteFunc(p.steps, func(s step) bool {
		drop := s.Kind == workerapi.MissingModule && slices.Contains(names, s.Name)
		if drop {
			p.notes = append(p.notes, fmt.Sprintf("apt does not find %s, which %s may load", s.Name, s.Workloads[0]))
		}
		return drop
	})
	for i, s := range p.steps {
		if s.Kind == workerapi.MissingPackage && slices.Contains(names, s.Name) {
			p.steps[i].ByHand = "apt does not find it: add its source to /etc/apt/sources.list.d, and see that `apt-get update` works"
		}
	}
}

// addFiles plans the copies for one workload. volumes are those of this host's workloads.
func (p *plan) addFiles(n workerapi.Needs, volumes []string) {
	for _, f := range n.Files {
		if !slices.ContainsFunc(f.Uses, func(path string) bool { return !exists(path) }) {
			continue
		}
		m := workerapi.Missing{Kind: workerapi.MissingFile, Name: f.Path, Detail: "from " + n.Host}
		if f.Bytes >= 1<<20 {
			m.Detail += fmt.Sprintf(", %d MiB", f.Bytes>>20)
		}
		switch {
		case f.Bytes > mostBytes:
			m.ByHand = fmt.Sprintf("it has more than %d GiB: copy it yourself, or make its data a volume", mostBytes>>30)
		case slices.ContainsFunc(volumes, func(v string) bool { return below(f.Path, v) || below(v, f.Path) }):
			m.ByHand = "a service of this host has a volume there: move that away, or copy what is missing yourself"
		}
		p.add(n, m)
	}
}

// Volumes returns the paths of the workloads' volumes.
func Volumes(all []workload.Status) (paths []string) {
	for _, w := range all {
		paths = slices.Concat(paths, w.Spec.Carried(), w.Spec.Shared())
	}
	return paths
}

// checkNames refuses names that a command would take for something else, such as an option.
func checkNames(needs []workerapi.Needs) error {
	account, debian := whole(`\w[\w.@-]*\$?`), whole(`([a-z0-9][a-z0-9.+-]*[a-z0-9+])?`)
	unit, locale := whole(`(\w[\w:.@\\-]*)?`), whole(`\w[\w.@-]* \w[\w.-]*`)
	for _, n := range needs {
		var accounts, packages []string
		for _, a := range slices.Concat(n.Users, n.Groups) {
			accounts = append(append(accounts, a.Name), a.Groups...)
		}
		for _, p := range n.Packages {
			packages = append(packages, p.Name)
		}
		bad := slices.Concat(slices.DeleteFunc(accounts, account.MatchString), slices.DeleteFunc(packages, debian.MatchString),
			slices.DeleteFunc(append([]string{n.Unit}, n.Daemons...), unit.MatchString), slices.DeleteFunc(slices.Clone(n.Locales), locale.MatchString))
		if len(bad) > 0 {
			return errs.New(errs.Invalid, "service %s needs %.80q, which is no valid name", n.Workload, bad[0]).WithNext("name only the other services")
		}
	}
	return nil
}
