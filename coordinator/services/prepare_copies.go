package services

import (
	"context"
	"maps"
	"path"
	"slices"
	"time"

	"golang.org/x/sync/errgroup"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/internal/protocol"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

const (
	askEvery    = 10 * time.Second
	restFactor  = 50 // after a slow round, the rest is this many times as long
	longestRest = 5 * time.Minute
	askWithin   = 10 * time.Second
	hostsAtOnce = 16
)

// hostCopies is what a host would start at boot, as it was when it was asked.
type hostCopies struct {
	asked time.Time
	all   []ownCopy
}

type ownCopy struct {
	workerapi.OwnCopy
	workload string
	since    time.Time
}

// unitOf returns the unit by which a workload was adopted, or "".
func unitOf(w record.Workload) string {
	return workload.UnitName(w.Spec.Find.Unit)
}

// isJob tells the name of a job from that of a service. The unit that starts a compose project is left out.
func isJob(name string) bool {
	return path.IsAbs(name) || slices.Contains([]string{".timer", ".socket", ".path"}, path.Ext(name))
}

// isHostsOwn reports whether a host is meant to run a unit for itself. To keep '*' says that of no unit in particular.
func isHostsOwn(rules api.UnmanagedRules, host, unit string) bool {
	s := workerapi.Service{Name: unit}
	kept := slices.DeleteFunc(slices.Clone(rules.Kept[host]), func(pattern string) bool { return pattern == "*" })
	return api.MatchesService(kept, s) || api.MatchesService(slices.Concat(rules.Builtin, rules.Own), s) && !api.MatchesService(rules.NotOwn, s)
}

// Run keeps HostReasons up to date until ctx is done.
func (p *Preparer) Run(ctx context.Context) {
	for rest := time.Second; wait.Sleep(ctx, rest); {
		var hosts []string
		p.node.Read(func(s *record.State) { hosts = slices.Collect(maps.Keys(s.Hosts)) })
		rest = min(max(askEvery, restFactor*p.refresh(ctx, hosts)), longestRest)
	}
}

// refresh asks hosts for their own copies. One that does not answer keeps its last answer. cost is the time that the
// answers have taken, divided among those that are asked at once.
func (p *Preparer) refresh(ctx context.Context, hosts []string) (cost time.Duration) {
	workloads, rules := map[string]string{}, p.rules() // by their units
	owners := map[string]string{}
	p.node.Read(func(s *record.State) {
		for name, w := range s.Workloads {
			owners[name] = w.Owner
			if unit := unitOf(w); unit != "" && name > workloads[unit] {
				workloads[unit] = name
			}
		}
	})
	units := slices.Sorted(maps.Keys(workloads))
	for _, name := range slices.Sorted(maps.Keys(owners)) {
		status, _ := p.fleet.Status(owners[name], name) // one that is not reported has no known jobs
		for _, job := range status.Jobs {
			if isJob(job) {
				workloads[job] = name
			}
		}
	}
	withJobs := slices.Sorted(maps.Keys(workloads))
	var asking errgroup.Group
	asking.SetLimit(hostsAtOnce)
	for _, host := range hosts {
		asking.Go(func() error {
			now := hostCopies{asked: time.Now()}
			units := units
			if p.node.Level() > protocol.Previous { // a host of that protocol takes no names of jobs
				units = withJobs
			}
			found, err := p.ask(ctx, host, units)
			if err != nil {
				return err
			}
			for _, c := range found[:min(len(found), len(units))] {
				if name := workloads[c.Unit]; name != "" && !isHostsOwn(rules, host, c.Unit) {
					now.all = append(now.all, ownCopy{c, name, now.asked.UTC()})
				}
			}
			p.mu.Lock()
			defer p.mu.Unlock()
			cost += time.Since(now.asked) / hostsAtOnce
			p.keepLocked(host, now)
			return nil
		})
	}
	_ = asking.Wait() // a silent host is a problem of its own, and an older one cannot tell
	return cost
}

func (p *Preparer) ask(ctx context.Context, host string, units []string) ([]workerapi.OwnCopy, error) {
	if len(units) == 0 {
		return nil, nil
	}
	w, err := p.fleet.Awake(host)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	return w.OwnCopies(ctx, units)
}

// keepLocked stores a host's answer, unless that to a later question has come first.
func (p *Preparer) keepLocked(host string, now hostCopies) {
	before := p.copies[host]
	if before.asked.After(now.asked) {
		return
	}
	for i, c := range now.all {
		if j := slices.IndexFunc(before.all, func(was ownCopy) bool { return was.Unit == c.Unit }); j >= 0 {
			now.all[i].since = before.all[j].since
		}
	}
	if p.copies[host] = now; !slices.Equal(before.all, now.all) {
		p.changed()
	}
}

// eachReason calls f for each copy on a host whose workload is still on another.
func (p *Preparer) eachReason(host string, f func(workload string, why reason.Reason)) {
	p.mu.Lock()
	all := p.copies[host].all
	p.mu.Unlock()
	for _, c := range all {
		w, err := p.node.Workload(c.workload)
		if err != nil || w.Owner == host {
			continue
		}
		f(w.Name, c.describe(host, w))
	}
}

func (c ownCopy) describe(host string, w record.Workload) reason.Reason {
	unit := workload.ShellWord(c.Unit)
	why := reason.New(reason.OwnCopy, "host %s would start its own %s at boot, beside service %s on %s", host, c.Unit, w.Name, w.Owner).
		WithCommand("drover prepare %s %s; if that copy is wanted: drover host keep %s %s", host, w.Name, host, unit)
	if isJob(c.Unit) {
		why = reason.New(reason.OwnCopy, "host %s runs its own job %s, so that it runs twice: service %s has it on %s", host, c.Unit, w.Name, w.Owner).
			WithCommand("disable it on %s, or make it a comment; if it is another job or wanted there: drover host keep %s %s", host, host, unit)
	} else if c.Runs {
		why = reason.New(reason.OwnCopy, "host %s runs its own %s, also after a boot, beside service %s on %s", host, c.Unit, w.Name, w.Owner).
			WithCommand("run `systemctl stop %s` there, then: %s", unit, why.Command)
	}
	why.Since, why.Text = c.since, node.Short(why.Text)
	return why
}

// HostReasons names the units of other hosts' workloads that a host would start at boot.
func (p *Preparer) HostReasons(host string) (all []reason.Reason) {
	p.eachReason(host, func(_ string, why reason.Reason) { all = append(all, why) })
	return all
}

// Warnings is HostReasons for hosts that are about to boot. It asks them anew.
func (p *Preparer) Warnings(ctx context.Context, hosts []string) (all []api.Warning) {
	p.refresh(ctx, hosts)
	for _, host := range hosts {
		p.eachReason(host, func(name string, why reason.Reason) {
			all = append(all, api.Warning{Workload: name, Finding: workerapi.Finding{
				Check: why.Code, Host: host, Verdict: workerapi.Go, Grade: workerapi.Warning, Detail: why.Text, Mend: why.Command,
			}})
		})
	}
	return all
}
