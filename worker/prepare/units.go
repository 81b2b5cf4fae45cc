package prepare

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/supervisor"
)

// inspectUnits describes units by the given names. managed has this host's workloads, by the real names of their units.
func inspectUnits(ctx context.Context, here []workload.Status, names []string) (all map[string]supervisor.Presence, managed map[string]string, err error) {
	names = slices.Clone(names)
	for _, w := range here {
		names = appendNew(names, w.Spec.Find.Unit)
	}
	all, err = supervisor.PresenceOf(ctx, names...)
	managed = map[string]string{}
	for _, w := range here {
		if w.State != workload.Fenced {
			managed[all[w.Spec.Find.Unit].Name], managed[filepath.Base(w.Cgroup)] = w.Name, w.Name // it may be adopted by its pid
		}
	}
	delete(managed, "")
	return all, managed, err
}

// OwnCopies implements workerapi.Calls.
func (t *Target) OwnCopies(ctx context.Context, units []string) (found []workerapi.OwnCopy, err error) {
	here, err := t.Workloads(ctx)
	if err != nil {
		return nil, err
	}
	all, managed, err := inspectUnits(ctx, here, units)
	for _, name := range units {
		if u := all[name]; u.Boots && managed[u.Name] == "" {
			found = append(found, workerapi.OwnCopy{Unit: name, Runs: u.Runs})
		}
	}
	return found, err
}

// addUnits plans to disable the workloads' units. It returns the needs without those whose unit is in use on this host,
// because their drop-ins would change another service.
func (p *plan) addUnits(ctx context.Context, host string, here []workload.Status, needs []workerapi.Needs) (rest []workerapi.Needs, err error) {
	var names []string
	for _, n := range needs {
		names = appendNew(names, n.Unit)
	}
	all, managed, err := inspectUnits(ctx, here, names)
	for _, n := range needs {
		u := all[n.Unit]
		m := workerapi.Missing{Kind: workerapi.MissingDisabling, Name: n.Unit, Detail: "started at boot by " + strings.Join(u.WantedBy, ", ")}
		switch other := managed[u.Name]; {
		case other != "" && other != n.Workload:
			p.notes = append(p.notes, fmt.Sprintf("%s is left out: on %s, %s is the service %s", n.Workload, host, n.Unit, other))
			continue
		case other != "": // it is just arriving or leaving
		case u.Runs:
			m.Detail = "a copy of the host's own runs"
			m.ByHand = fmt.Sprintf("if it is wanted there: drover host keep %s %s; else run: systemctl stop %[2]s", host, workload.ShellWord(n.Unit))
			p.add(n, m)
			continue
		case u.Masked:
			m.Detail, m.ByHand = "it is masked instead", "run: systemctl unmask "+workload.ShellWord(n.Unit)
			p.add(n, m)
		case u.Boots:
			p.add(n, m, append([]string{"systemctl", "disable", "--", u.Name}, u.Umbrellas...)...)
		}
		rest = append(rest, n)
	}
	return rest, err
}

// markStillEnabled leaves the units to a person that a boot starts although they were disabled.
func (p *plan) markStillEnabled() {
	for i, s := range p.steps {
		if s.Kind == workerapi.MissingDisabling && s.ByHand == "" {
			p.steps[i].ByHand = "another unit wants it: disable that one, and run `systemctl enable` for what else it starts"
		}
	}
}

// addDaemons plans to start the daemons that come with new packages. Somebody has stopped one that the host has already.
func (p *plan) addDaemons(ctx context.Context, needs []workerapi.Needs) error {
	for _, n := range needs {
		all, err := supervisor.PresenceOf(ctx, n.Daemons...)
		if err != nil {
			return err
		}
		for _, name := range n.Daemons {
			if u, withSystemd := all[name]; withSystemd && !u.Runs {
				m := workerapi.Missing{Kind: workerapi.MissingDaemon, Name: name, Detail: "has to run on each host"}
				if u.Known {
					m.ByHand = "run: systemctl enable --now " + name
				}
				p.add(n, m, "systemctl", "enable", "--now", "--", name)
			}
		}
	}
	return nil
}
