package plans

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// A drain tries a workload again whose move was rolled back: what failed may have been the target.
const (
	maxAttempts = 3
	retryAfter  = 10 * time.Second // doubled each time
)

// Drain converts a drain request to a plan spec.
//
// Without a deadline, the drain ends when it has tried everything. With one, it retries the remaining workloads until
// then.
func Drain(req api.DrainRequest) api.PlanSpec {
	hosts := req.Hosts()
	spec := api.PlanSpec{
		Name: nameFor("drain", hosts), Drain: hosts[0], DrainOptions: req.Options, Deadline: req.Deadline,
		Parallel: req.MaxParallel, PerSource: req.MaxParallel, StartAt: req.At, Cron: req.Cron,
		ByLinks: byLinks(req.MaxParallel, req.Options), DrainTo: req.To, Split: req.Split,
	}
	if len(hosts) > 1 {
		spec.DrainAlso = hosts[1:]
	}
	return spec
}

// byLinks reports whether the links set a plan's pace. A user who limits each move's bandwidth also relies on a fixed
// number of moves.
func byLinks(maxParallel int, options workerapi.MoveOptions) bool {
	return maxParallel == 0 && options.Resolved().Bandwidth <= 0
}

// nameAmong names a new drain. The same hosts can have one drain of each timing: now, once at a later time, and by
// cron. The first is called drain-HOST, and the others drain-now-HOST, drain-once-HOST and drain-cron-HOST. If a plan
// is in the new drain's way, nameAmong returns that plan's name, so that the record refuses the drain.
func nameAmong(plans map[string]api.Plan, drain api.PlanSpec, now time.Time) string {
	hosts, wanted := drain.Drained(), timing(drain)
	for _, verb := range []string{"drain", "drain-now", "drain-once", "drain-cron"} {
		name := nameFor(verb, hosts)
		p, exists := plans[name]
		if exists && !over(p) && slices.Equal(p.Spec.Drained(), hosts) && (timing(p.Spec) == wanted || wanted == "now" && !pending(p, now)) {
			return name
		}
	}
	if p, exists := plans[nameFor("drain", hosts)]; exists && !over(p) {
		return nameFor("drain-"+wanted, hosts)
	}
	return nameFor("drain", hosts)
}

func timing(s api.PlanSpec) string {
	switch {
	case s.Cron != "":
		return "cron"
	case !s.StartAt.IsZero():
		return "once"
	}
	return "now"
}

// nameFor names the plan that does something to hosts, which are sorted.
func nameFor(verb string, hosts []string) string {
	if len(hosts) == 0 {
		return verb
	}
	name, others := verb+"-"+hosts[0], ""
	if len(hosts) > 1 {
		sum := sha256.Sum256([]byte(strings.Join(hosts, " ")))
		others = fmt.Sprintf("-and-%d-more-%x", len(hosts)-1, sum[:2])
	}
	return strings.TrimRight(name[:min(len(name), 63-len(others))], "-") + others
}

// firstItems returns the items with which a run begins.
func (d *decision) firstItems() []api.PlanResult {
	items := waitingItems(d.plan.Spec)
	for _, w := range d.onHosts() {
		items = append(items, d.drainItem(w))
	}
	return items
}

func (d *decision) drainItem(w *api.Workload) api.PlanResult {
	return api.PlanResult{PlanItem: api.PlanItem{Workload: w.Name, To: anywhere, Options: d.plan.Spec.DrainOptions}, State: waiting}
}

// find adds what has come to a draining host since, such as a workload whose move there was under way.
func (d *decision) find() {
	if !d.isDrain() || d.late() {
		return
	}
	has := map[string]bool{}
	for _, item := range d.plan.Items {
		has[item.Workload] = true
	}
	for _, w := range d.onHosts() {
		if !has[w.Name] && len(d.plan.Items) < maxItems {
			d.mark(len(d.plan.Items), d.drainItem(w))
		}
	}
}

// mayBegin reports whether to consider an item. A drain considers every workload that is still on its hosts, including
// those that could not be moved before.
func (d *decision) mayBegin(item api.PlanResult) bool {
	if !d.isDrain() {
		return item.State == waiting
	}
	w, known := d.workloads[item.Workload]
	if !known || !d.drained[w.Owner] {
		return item.State == waiting // gone, or moved by someone else: beginItem reports that
	}
	return item.State != moving && (item.State != failed || d.mayRetry(item) && !d.s.Now.Before(d.retryAt(item)))
}

// hasHostAgain reports whether a running drain has skipped an item for the silence of its host, which is over.
func (d *decision) hasHostAgain(item api.PlanResult) bool {
	return d.isDrain() && d.plan.State == api.PlanRunning && item.State == skipped &&
		reason.Find(item.Reasons, reason.HostSilent).Code != "" && gone(d.workload(item.Workload)).Code == ""
}

// mayRetry says whether a failed item of a drain has another attempt.
func (d *decision) mayRetry(item api.PlanResult) bool {
	w, known := d.workloads[item.Workload]
	return item.State == failed && known && d.drained[w.Owner] && gone(w).Code == "" && !d.late() &&
		len(d.failures[item.Workload]) < maxAttempts
}

func (d *decision) retryAt(item api.PlanResult) time.Time {
	past := d.failures[item.Workload]
	if len(past) == 0 {
		return time.Time{}
	}
	return ended(d.latest[item.Workload]).Add(retryAfter << (len(past) - 1))
}
