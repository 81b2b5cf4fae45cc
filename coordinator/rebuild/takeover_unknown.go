package rebuild

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/coordinator/services"
	"drover/internal/crypto/recoverykey"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

const (
	askWithin = 30 * time.Second
	askAtOnce = 32
)

// Takeover is a leader's takeovers.
type Takeover struct {
	node      *node.Node
	fleet     *fleet.Fleet
	lifecycle *services.Services
}

// NewTakeover returns the Takeover for a new leadership term.
func NewTakeover(n *node.Node, f *fleet.Fleet, l *services.Services) *Takeover {
	return &Takeover{n, f, l}
}

// Report adds to the cluster's status which trees the record does not explain. Restore points have their own reason.
func (t *Takeover) Report(st *api.ClusterStatus) {
	var unknown []string
	var behind error
	t.node.Read(func(s *record.State) {
		var ahead []string
		if unknown, ahead = t.fleet.UnknownWorkloads(s); len(ahead) > 0 {
			behind = t.fleet.Behind(s.Workloads[ahead[0]])
		}
		behind = cmp.Or(behind, s.Unroutable())
	})
	unknown = slices.DeleteFunc(unknown, func(name string) bool {
		return !slices.ContainsFunc(t.fleet.Traces(name), func(tr fleet.Trace) bool {
			return tr.State != "" && tr.State != workload.Exited && tr.State != workload.Fenced
		})
	})
	if len(unknown) > 0 {
		st.Reasons = append(st.Reasons, reason.New(reason.TreesUnknown, "hosts have copies of %s, which this cluster does not know", node.Listed(unknown)).
			WithCommand("drover unknown"))
	}
	if behind != nil {
		st.Reasons = append(st.Reasons, reason.New(reason.RecordBehind, "%s", behind).WithCommand("%s", errs.NextOf(behind)))
	}
}

// Unknown lists what hosts have of workloads that the record lacks. For a host that cannot be asked it relies on its last
// report.
func (t *Takeover) Unknown(ctx context.Context) ([]api.Unknown, error) {
	t.awaitHosts(ctx)
	var names []string
	t.node.Read(func(s *record.State) { names, _ = t.fleet.UnknownWorkloads(s) })
	all := []api.Unknown{}
	for _, name := range names {
		for _, tr := range t.fleet.Traces(name) { // a host's tree comes before its points
			if n := len(all); n == 0 || all[n-1].Workload != name || all[n-1].Host != tr.Host {
				all = append(all, api.Unknown{Workload: name, Host: tr.Host, State: tr.State, Epoch: tr.Epoch})
			}
		}
	}
	var calls errgroup.Group
	calls.SetLimit(askAtOnce)
	for i := range all {
		calls.Go(func() error {
			u := &all[i]
			has, _ := t.ask(ctx, u.Host, u.Workload)
			u.Frozen, u.Source = has.Frozen, has.Sources[u.Workload]
			for _, kept := range t.fleet.Report(u.Host).Facts.Points {
				if kept.Workload == u.Workload {
					u.Points, u.Newest = kept.Count, kept.Newest
				}
			}
			return ctx.Err()
		})
	}
	return all, calls.Wait()
}

// WrappedKeys returns the wrapped keys of the hosts that answer. The keys of the host with the newest point come first.
func (t *Takeover) WrappedKeys(ctx context.Context, name string) ([]recoverykey.Wrapped, error) {
	t.awaitHosts(ctx)
	found, err := t.askAll(ctx, name, slices.DeleteFunc(t.fleet.PointHosts(name), func(host string) bool { return t.fleet.Silent(host, time.Now()) }))
	all := []recoverykey.Wrapped{}
	for _, host := range byNewestPoint(found) {
		all = append(all, found[host].Wrapped[name]...)
	}
	return all, err
}

// byNewestPoint returns the hosts that have points, sorted by their newest point, newest first.
func byNewestPoint(found map[string]workerapi.Remains) []string {
	hosts := slices.DeleteFunc(slices.Collect(maps.Keys(found)), func(host string) bool { return len(found[host].Points) == 0 })
	slices.SortFunc(hosts, func(a, b string) int {
		return cmp.Or(found[b].Points[0].Compare(found[a].Points[0]), cmp.Compare(a, b))
	})
	return hosts
}

func (t *Takeover) ask(ctx context.Context, host, name string) (workerapi.Remains, error) {
	worker, err := t.fleet.Awake(host)
	if err != nil {
		return workerapi.Remains{}, err
	}
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	has, err := worker.Remains(ctx, name)
	has.Workloads = slices.DeleteFunc(has.Workloads, func(st workload.Status) bool { return st.Name != name || st.Spec.Name != name })
	has.Parts = slices.DeleteFunc(has.Parts, func(p workerapi.Part) bool { return p.Spec.Name != name || p.Migration.Valid() != nil })
	has.Points = slices.DeleteFunc(has.Points, func(k workerapi.KeptPoints) bool { return k.Workload != name })
	return has, errs.Wrap(err, "ask host %s for %s", host, name)
}

func (t *Takeover) askAll(ctx context.Context, name string, hosts []string) (map[string]workerapi.Remains, error) {
	var mu sync.Mutex
	var calls errgroup.Group
	calls.SetLimit(askAtOnce)
	found := map[string]workerapi.Remains{}
	for _, host := range hosts {
		calls.Go(func() error {
			has, err := t.ask(ctx, host, name)
			mu.Lock()
			defer mu.Unlock()
			found[host] = has
			return err
		})
	}
	return found, calls.Wait()
}

// awaitHosts gives hosts that have just joined, or have not met this leader yet, the time to report.
func (t *Takeover) awaitHosts(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, 3*fleet.Silence) // a host with old coordinator addresses gets new ones only once it counts as silent
	defer cancel()
	wait.Until(ctx, 100*time.Millisecond, func() bool {
		return !slices.ContainsFunc(t.node.Hosts(), func(h record.Host) bool {
			return t.fleet.Report(h.Name).At.IsZero() && (time.Since(h.Joined) < time.Minute || !t.fleet.Silent(h.Name, time.Now()))
		})
	})
}
