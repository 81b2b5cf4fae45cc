package protection

import (
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"

	"drover/coordinator/fleet"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

// asInPoints adjusts an inventory to what a restore point contains. A point has the tree's programs, and its root file
// system only if the tree has its own. The restoring host must provide the rest.
func asInPoints(inv workerapi.Inventory) workerapi.Inventory {
	if !inv.OwnRoot {
		inv.Root = nil
	}
	inv.Files = slices.DeleteFunc(slices.Clone(inv.Files), func(f workerapi.File) bool { return f.InPoints })
	for i, f := range inv.Files {
		inv.Files[i].Program = f.Bound
	}
	if inv.Container != nil { // a former owner still has the container after a recovery elsewhere
		needs := *inv.Container
		needs.Replaces, inv.Container = []string{needs.ID}, &needs
	}
	return inv
}

// addressesOfSet returns the addresses of the other members of w's set, which are recovered on the same host.
func (pr *Protector) addressesOfSet(w record.Workload) (all []string) {
	pr.node.Read(func(s *record.State) {
		for _, member := range s.SetOf(w) {
			if prefix, err := netip.ParsePrefix(member.Spec.Address); err == nil {
				all = append(all, prefix.Addr().String())
			}
		}
	})
	return all
}

const (
	// opinionHolds is how long the doctor's result for a host stays valid. An objection may be temporary or get fixed,
	// so the doctor is asked again after RefusalHolds, and then at doubling intervals.
	opinionHolds = 10 * time.Minute
	RefusalHolds = 5 * time.Second
	// unreadWithin is how long the doctor may compare files before a host is chosen without that comparison.
	unreadWithin = 15 * time.Second
	unreadAgain  = 200 * time.Millisecond
)

// candidate is a host that may keep the restore points of a workload's tree.
type candidate struct {
	workload, host string
	epoch          migration.Epoch
}

// opinion is the doctor's result for a candidate.
type opinion struct {
	until    time.Time
	refusal  Refusal // zero if the host can restore the tree
	lacks    Refusal // what a recovery there would lack, and nobody has accepted; the points go on
	refusals int     // consecutive results with a refusal or a lack
	of       machine
	revision uint64 // of the workload's spec
}

// next returns the opinion that follows o, with the doctor's objections in found.
func (o opinion) next(found opinion, now time.Time) opinion {
	found.until = now.Add(opinionHolds)
	if found.refusal != (Refusal{}) || found.lacks != (Refusal{}) {
		found.until = now.Add(min(RefusalHolds<<min(o.refusals, 10), opinionHolds))
		found.refusals = o.refusals + 1
	}
	return found
}

// refusedLocked returns which hosts could not store or restore which workloads, and forgets opinions that are out of date.
func (p *protections) refusedLocked(
	workloads map[string]record.Workload, now time.Time,
) map[string]map[string]Refusal {
	maps.DeleteFunc(p.opinions, func(of candidate, o opinion) bool {
		stores := slices.Contains(p.told[of.workload].Hosts(), of.host) // the doctor is about to be asked again
		return now.After(o.until) && !p.missesLocked(of, o) && !stores || workloads[of.workload].Epoch != of.epoch
	})
	all := map[string]map[string]Refusal{}
	refuse := func(of candidate, why Refusal) {
		if why == (Refusal{}) || workloads[of.workload].Epoch != of.epoch {
			return
		}
		if all[of.workload] == nil {
			all[of.workload] = map[string]Refusal{}
		}
		all[of.workload][of.host] = why
	}
	for of, o := range p.opinions {
		refuse(of, o.refusal)
	}
	for of, t := range p.troubles {
		refuse(of, t.refusal)
	}
	return all
}

// missesLocked says whether a workload has too few point hosts and the doctor objects to this one.
func (p *protections) missesLocked(of candidate, o opinion) bool {
	return o.refusal != (Refusal{}) && p.short[of.workload].Code != ""
}

// askAgain returns the hosts that the doctor should check again: those that store points, and refused candidates of a
// workload that has too few point hosts.
func (p *protections) askAgain(now time.Time) (all []candidate) {
	p.mu.Lock()
	defer p.mu.Unlock()
	all, p.due = p.due, nil
	for of, o := range p.opinions {
		if now.After(o.until) && p.missesLocked(of, o) {
			all = append(all, of)
		}
	}
	return all
}

// examineAgain asks the doctor again about a host.
func (pr *Protector) examineAgain(ctx context.Context, of candidate) {
	asking, cancel := context.WithTimeout(ctx, tellWithin)
	defer cancel()
	w, err := pr.node.Workload(of.workload)
	if err == nil && w.Epoch == of.epoch && w.Migration == "" {
		_, err = pr.examinePointHosts(asking, w, []string{of.host})
	}
	if err != nil {
		pr.node.Log.Info("it is not known whether a host could restore a workload by now", "workload", of.workload, "host", of.host,
			"error", err)
		wait.Sleep(ctx, tellAgain)
	}
}

// findPointHosts refuses a protection if no host can keep the points of its workloads and restore them.
func (pr *Protector) findPointHosts(ctx context.Context, all []record.Workload) error {
	for i := 0; i < len(all); i++ {
		w, view := all[i], pr.View(time.Now())
		for _, one := range all {
			view.Workloads[one.Name] = one
		}
		hosts, why := view.PointHosts(w)
		switch {
		case len(hosts) == 0 && view.Early():
			return errs.New(errs.Unavailable, "%s has just begun to lead, and has not heard of all hosts yet", pr.node.Name).
				WithNext("try again in %s", fleet.Silence)
		case len(hosts) == 0:
			return errs.New(errs.Refused, "%s", why.Text).WithNext("%s", why.Command)
		case w.Life != record.Started || w.Migration != "": // the doctor is asked before the first point is taken
			continue
		}
		var names []string
		for _, h := range hosts {
			names = append(names, h.Name)
		}
		if refused, err := pr.examinePointHosts(ctx, w, names); err != nil {
			return err
		} else if refused {
			i = -1 // all get other hosts
		}
	}
	return nil
}

// cannotRestore asks the doctor about the hosts in an order that have no points of the tree yet. It reports whether the
// doctor refuses any.
func (pr *Protector) cannotRestore(ctx context.Context, a Action) bool {
	w, err := pr.node.Workload(a.Workload)
	if err != nil || w.Epoch != a.Order.Epoch {
		return false // the order will be refused
	}
	var fresh []string
	for _, to := range a.Order.To {
		has := slices.ContainsFunc(pr.fleet.Report(to.Host).Facts.Points, func(k workerapi.KeptPoints) bool {
			return k.Workload == w.Name && k.Epoch == w.Epoch
		})
		if !has {
			fresh = append(fresh, to.Host)
		}
	}
	refused, err := pr.examinePointHosts(ctx, w, fresh)
	if err != nil {
		pr.node.Log.Info("it is not known whether hosts could restore a workload from its points", "workload", w.Name, "hosts",
			fresh, "error", err)
	}
	return refused || len(fresh) > 0 && pr.refusedForAny(ctx, w, fresh)
}

// refusedForAny asks the doctor about w and the workloads that share its protection. It reports whether w must give up
// one of the hosts, also for a refusal that another caller has got since they were chosen.
func (pr *Protector) refusedForAny(ctx context.Context, w record.Workload, hosts []string) bool {
	if w.Protection == nil {
		return false
	}
	for _, name := range append([]string{w.Name}, w.Protection.With...) {
		other, err := pr.node.Workload(name)
		if err != nil || other.Protection == nil || other.Life != record.Started || other.Owner != w.Owner || other.Migration != "" {
			continue
		}
		if name != w.Name { // the caller has asked about w
			_, _ = pr.examinePointHosts(ctx, other, hosts) // its own order logs a failure
		}
		view := pr.View(time.Now())
		chosen, _ := view.PointHosts(w)
		for _, host := range hosts {
			_, refused := view.Refused[name][host]
			if refused && !slices.ContainsFunc(chosen, func(h Host) bool { return h.Name == host }) {
				return true
			}
		}
	}
	return false
}

// examinePointHosts asks the doctor about the hosts that have no recent result. refused is true if it refuses one of
// them.
func (pr *Protector) examinePointHosts(
	ctx context.Context, w record.Workload, hosts []string,
) (refused bool, err error) {
	for _, host := range hosts {
		of := candidate{w.Name, host, w.Epoch}
		refuses, err, _ := pr.protections.asking.Do(fmt.Sprint(of), func() (any, error) { return pr.renewOpinion(ctx, w, of) })
		if err != nil {
			return refused, err
		}
		refused = refused || refuses.(bool)
	}
	return refused, nil
}

// prolongRefusals returns a function that adds the time since this call to the current refusals of w and of those that
// share its protection. Otherwise each could expire while the next host is checked, and the search would never end.
func (p *protections) prolongRefusals(w record.Workload) func() {
	p.mu.Lock()
	defer p.mu.Unlock()
	begun, current := time.Now(), map[candidate]opinion{}
	for of, o := range p.opinions {
		ours := of.workload == w.Name || w.Protection != nil && slices.Contains(w.Protection.With, of.workload)
		if ours && o.refusal != (Refusal{}) && begun.Before(o.until) {
			current[of] = o
		}
	}
	return func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		for of, o := range current {
			if now, known := p.opinions[of]; !known || now.until.Equal(o.until) {
				o.until = o.until.Add(time.Since(begun))
				p.opinions[of] = o
			}
		}
	}
}

// renewOpinion asks the doctor about a candidate unless it has a recent result, and reports a new refusal.
func (pr *Protector) renewOpinion(ctx context.Context, w record.Workload, of candidate) (refused bool, err error) {
	p := &pr.protections
	p.mu.Lock()
	before := p.opinions[of]
	p.mu.Unlock()
	if time.Now().Before(before.until) {
		return false, nil
	}
	defer p.prolongRefusals(w)()
	machine := pr.machine(of.host)
	found, err := pr.examinePointHost(ctx, w, of.host)
	if err != nil {
		return false, err
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.opinions == nil {
		p.opinions = map[candidate]opinion{}
	}
	now := before.next(found, time.Now())
	now.of, now.revision = machine, w.Spec.Revision
	p.opinions[of] = now
	return found.refusal != (Refusal{}), nil
}

// examinePointHost returns the doctor's objections to restoring a workload on a host. The checks are those of a move.
func (pr *Protector) examinePointHost(
	ctx context.Context, w record.Workload, host string,
) (none opinion, err error) {
	if left, _ := pr.fleet.Status(host, w.Name); w.Auto() && left.State == workload.Fenced {
		return none, nil // the workload has run there; the doctor would object to the fenced tree, which a failover ends
	}
	for begun := time.Now(); ; {
		inv, err := pr.moves.Inspect(ctx, w)
		if err != nil {
			return none, err
		}
		pr.noteSet(ctx, w, inv.Findings)
		inv = asFilesOnly(inv, pr.MayStartAfresh(w))
		pr.noteLosses(w.Name, inv.Findings)
		inv.SetAddresses, inv.MustRestart = pr.addressesOfSet(w), pr.inSet(w)
		inv.Members = pr.recoveredWith(w)
		exam, err := pr.moves.CheckTarget(ctx, w, host, asInPoints(inv))
		if err != nil {
			return none, err
		}
		exam.Findings = slices.DeleteFunc(pr.withFallback(w, exam.Findings), func(f workerapi.Finding) bool {
			return !f.HindersPoints() || settledTogether(w, f)
		})
		if !exam.Unfinished() {
			return pr.opinionOf(w.Name, exam.Findings), nil
		}
		if time.Since(begun) > unreadWithin {
			return none, nil
		}
		if !wait.Sleep(ctx, unreadAgain) {
			return none, ctx.Err()
		}
	}
}
