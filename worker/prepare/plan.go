package prepare

import (
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"path/filepath"
	"regexp"
	"slices"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/host/accounts"
	"drover/worker/host/packages"
)

// plan is what a host lacks.
type plan struct {
	steps []step
	notes []string

	wishes map[string]wish // by the names of the steps of kind MissingPackage
	// makingRoom and arriving are the two passes of renumber.go.
	makingRoom, arriving []move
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

// addOther notes that this host lacks something that another one has, although no workload is known to need it.
func (p *plan) addOther(m workerapi.Missing, command ...string) {
	if !slices.ContainsFunc(p.steps, func(known step) bool { return known.Kind == m.Kind && known.Name == m.Name }) {
		m.Workloads = []string{}
		p.steps = append(p.steps, step{m, command})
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

// source is another host, with the needs of those of its workloads for which this one is prepared.
type source struct {
	workerapi.HostNeeds // only Host is set for one of protocol.Previous
	needs               []workerapi.Needs
	table               accounts.Table
	// isShared says that this host does not simply replace that one.
	isShared bool
}

// sourcesOf sorts needs by their hosts.
func (t *Target) sourcesOf(ctx context.Context, o workerapi.PrepareOrder, needs []workerapi.Needs) (all []source, err error) {
	for _, n := range needs {
		i := slices.IndexFunc(all, func(s source) bool { return s.Host == n.Host })
		if i < 0 {
			i, all = len(all), append(all, source{HostNeeds: workerapi.HostNeeds{Host: n.Host}})
		}
		all[i].needs = append(all[i].needs, n)
	}
	for i := range all {
		s := &all[i]
		s.isShared = true
		if j := slices.IndexFunc(o.Hosts, func(h workerapi.HostNeeds) bool { return h.Host == s.Host }); j < 0 {
			s.table = tableOf(s.needs)
		} else if s.HostNeeds = o.Hosts[j]; json.Unmarshal(s.Accounts, &s.table) != nil { // the decoder's error could quote a hash
			return nil, errs.New(errs.Invalid, "the accounts of %s cannot be read", s.Host)
		}
		if err := s.table.Validate(); err != nil {
			return nil, errs.Wrap(err, "read the accounts of %s", s.Host)
		}
		if len(all) == 1 && s.table.Host != "" && !o.Unattended {
			own, err := t.OwnServices(ctx, s.table, "")
			if err != nil {
				return nil, err
			}
			s.isShared = len(own) > 0
		}
	}
	return all, nil
}

// compare returns what this host lacks. It changes nothing, and notes in j what it has found.
func (t *Target) compare(ctx context.Context, j *job) (*plan, error) {
	here, err := t.Workloads(ctx)
	if err != nil {
		return nil, err
	}
	p := &plan{}
	needs, err := p.addUnits(ctx, t.Host, here, j.order.Needs)
	if err != nil {
		return nil, err
	}
	if j.sources, err = t.sourcesOf(ctx, j.order, needs); err != nil {
		return nil, err
	}
	foreign := []string{filepath.Dir(t.Dir)}
	for _, w := range here {
		if w.Spec.Traits().OwnRoot {
			foreign = append(foreign, w.Spec.Carried()...)
		}
		if w.Spec.Rootfs != "" && w.Spec.Rootfs != "/" {
			foreign = append(foreign, w.Spec.Rootfs)
		}
	}
	if j.owners, err = ownersHere(foreign); err != nil {
		return nil, err
	}
	if err := t.addAccounts(ctx, p, j.sources, j.owners); err != nil {
		return nil, err
	}
	if hasApt() {
		p.addAptFiles(j.sources)
	}
	p.addPackages(packages.ReadDatabase(""), hasApt(), j.sources, j.history)
	for _, n := range needs {
		for _, line := range n.Locales {
			if !hasLocale(ctx, line) {
				p.add(n, workerapi.Missing{Kind: workerapi.MissingLocale, Name: line})
			}
		}
		p.addFiles(n, Volumes(here))
	}
	return p, cmp.Or(p.addTimers(ctx, j.sources, j.history), p.addDaemons(ctx, needs))
}

func (p *plan) addAptFiles(sources []source) {
	for _, s := range sources {
		files, notes := aptFilesFor("", s.HostNeeds)
		p.notes = appendNew(p.notes, notes...)
		for _, f := range files {
			p.addOther(workerapi.Missing{Kind: workerapi.MissingSource, Name: f.Path, Detail: "from " + s.Host})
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
		if slices.ContainsFunc(volumes, func(v string) bool { return below(f.Path, v) || below(v, f.Path) }) {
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

func whole(pattern string) *regexp.Regexp { return regexp.MustCompile(`^(` + pattern + `)$`) }

// checkNames refuses names that a command would take for something else, such as an option.
func checkNames(o workerapi.PrepareOrder) error {
	debian, version := whole(`([a-z0-9][a-z0-9.+-]*[a-z0-9+])?`), whole(`[\w.+~:-]+`)
	unit, locale := whole(`(\w[\w:.@\\-]*)?`), whole(`\w[\w.@-]* \w[\w.-]*`)
	var bad []string
	check := func(valid *regexp.Regexp, names ...string) {
		bad = append(bad, slices.DeleteFunc(slices.Clone(names), valid.MatchString)...)
	}
	for _, n := range o.Needs {
		check(unit, append([]string{n.Unit}, n.Daemons...)...)
		check(locale, n.Locales...)
		for _, p := range n.Packages {
			check(debian, p.Name)
		}
		for name, v := range n.Versions {
			check(debian, name)
			check(version, v)
		}
		if len(bad) > 0 {
			return errs.New(errs.Invalid, "service %s needs %.80q, which is no valid name", n.Workload, bad[0]).WithNext("name only the other services")
		}
	}
	for _, h := range o.Hosts {
		check(unit, h.Host)
		for _, p := range h.Packages {
			if p.Chosen {
				check(debian, p.Name)
			}
		}
		for _, timer := range h.Timers {
			check(unit, timer.Unit)
		}
		if len(bad) > 0 {
			return errs.New(errs.Invalid, "host %.80s has %.80q, which is no valid name", h.Host, bad[0]).WithNext("name only the services of other hosts")
		}
	}
	return nil
}
