package coordinator

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"sync"
	"time"

	"golang.org/x/crypto/ssh"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/migration"
	"drover/internal/pki"
	"drover/transfer/link"
)

// Cluster returns this coordinator's view of the coordinators.
func (c *Coordinator) Cluster(ctx context.Context) (api.ClusterStatus, error) {
	leader := c.node.Leader().Name
	out := api.ClusterStatus{Leader: leader, Term: c.node.Term(), Index: c.node.Applied()}
	c.node.ReadLatest(func(s *record.State) { out.Name, out.Format, out.PlanLimit = s.Cluster, s.FormatNow(), s.PlanLimit })
	out.Coordinators = c.members(ctx)
	for i, m := range out.Coordinators {
		out.Coordinators[i].Leader, out.Coordinators[i].Reasons = m.Name == leader, coordinatorReasons(m)
	}
	if l := c.lead.Load(); l != nil {
		out.Keys = c.keyStates(l, out.Coordinators)
	}
	if leader == "" {
		out.UnderWay = c.underWay()
	}
	out.Reasons = locator{c}.explain(clusterReasons(out))
	if l := c.lead.Load(); l != nil {
		out.Reasons = append(out.Reasons, c.fleetReasons(l, time.Now())...)
	}
	return out, nil
}

// members returns each coordinator's own report of its state.
func (c *Coordinator) members(ctx context.Context) []api.CoordinatorState {
	servers := c.node.Servers()
	out := make([]api.CoordinatorState, len(servers))
	var asking sync.WaitGroup // side by side, or a client would give up while most are silent
	for i, s := range servers {
		asking.Go(func() {
			st := c.self()
			if s.Name != c.cfg.Name {
				said, err := c.askPeer(ctx, s.Peer)
				st = api.CoordinatorState{Healthy: err == nil}
				if len(said.Coordinators) == 1 {
					st = said.Coordinators[0]
				}
			}
			st.Name, st.Address, st.Joining = s.Name, s.Address, !s.Voter
			out[i] = st
		})
	}
	asking.Wait()
	return out
}

// self returns this coordinator's state.
func (c *Coordinator) self() api.CoordinatorState {
	id, end := c.certs.Identity(), c.node.LogEnd()
	return api.CoordinatorState{
		Name: c.cfg.Name, Healthy: true, CertificateUntil: id.Expires(), Trusts: id.Trust.Fingerprints(), Holds: c.keys.fingerprints(), SignedBy: ssh.FingerprintSHA256(id.UserCert.SignatureKey),
		Reads: c.cfg.Reads, Boot: bootID(), Witness: c.cfg.Witness, Address: c.cfg.Advertise, LogTerm: end.Term, LogIndex: end.Index,
	}
}

// underWay returns the unfinished migrations in the local record.
func (c *Coordinator) underWay() (out []api.UnderWay) {
	c.node.Read(func(s *record.State) {
		for _, m := range sorted(s.Migrations) {
			if !m.Phase.Final() {
				out = append(out, api.UnderWay{Migration: m.ID, Workload: m.Workload, Source: m.Source, Target: m.Target, Phase: m.Phase, Since: m.Since()})
			}
		}
	})
	return out
}

// Hosts returns all hosts, sorted by name.
func (c *Coordinator) Hosts(context.Context) ([]api.Host, error) {
	l, err := c.leading()
	if err != nil {
		return nil, err
	}
	all := c.hostRecords()
	out, now := make([]api.Host, 0, len(all)), time.Now()
	for _, h := range all {
		out = append(out, c.hostShown(l, h, now))
	}
	return out, nil
}

// Workloads returns all workloads, sorted by name.
func (c *Coordinator) Workloads(ctx context.Context) ([]api.Workload, error) {
	l, err := c.leading()
	if err != nil {
		return nil, err
	}
	var all []record.Workload
	c.node.Read(func(s *record.State) { all = sorted(s.Workloads) })
	out, drills, now := make([]api.Workload, 0, len(all)), c.failedDrills(), time.Now()
	for _, w := range all {
		out = append(out, seenBy(ctx, l.workloadShown(w, drills, now)))
	}
	return out, nil
}

// seenBy returns a workload as the caller may see it. Only users who may start workloads see its environment, which may
// hold secrets.
func seenBy(ctx context.Context, w api.Workload) api.Workload {
	if p, ok := link.PeerFrom(ctx); ok && !api.NeedOperator.Admits(p) {
		w.Spec.Env, w.Status.Spec.Env = nil, nil
	}
	return w
}

// Workload returns the named workload.
func (c *Coordinator) Workload(ctx context.Context, name string) (api.Workload, error) {
	l, err := c.leading()
	if err != nil {
		return api.Workload{}, err
	}
	w, err := c.workloadRecord(name)
	if err != nil {
		return api.Workload{}, err
	}
	return seenBy(ctx, l.workloadShown(w, c.failedDrills(), time.Now())), nil
}

// Migrations returns the migrations of a workload, or all if it is "", newest first.
func (c *Coordinator) Migrations(_ context.Context, workload string) ([]api.Migration, error) {
	l, err := c.leading()
	if err != nil {
		return nil, err
	}
	out := []api.Migration{}
	var all []record.Migration
	c.node.Read(func(s *record.State) { all = sorted(s.Migrations) })
	for _, m := range all {
		if workload == "" || m.Workload == workload {
			out = append(out, l.migrationNow(m))
		}
	}
	slices.SortFunc(out, func(a, b api.Migration) int { return cmp.Compare(b.Transitions[0].Index, a.Transitions[0].Index) })
	return out, nil
}

// Migration returns one migration.
func (c *Coordinator) Migration(_ context.Context, id migration.ID) (api.Migration, error) {
	l, err := c.leading()
	if err != nil {
		return api.Migration{}, err
	}
	m, err := c.migrationRecord(id)
	if err != nil {
		return api.Migration{}, err
	}
	return l.migrationNow(m), nil
}

// WatchMigration calls f with every change of a migration's record or progress.
func (c *Coordinator) WatchMigration(ctx context.Context, id migration.ID, f func(api.Migration) error) error {
	return watch(ctx, c, func(l *lead) (<-chan struct{}, <-chan struct{}) { return c.node.Changed(), l.drivers.Changed() },
		func() (api.Migration, bool, error) {
			m, err := c.Migration(ctx, id)
			return m, m.Phase.Final(), err
		}, f)
}

// watch calls f with the result of look: at once, and then whenever the result has changed after either signal. It
// returns when look reports the last result.
func watch[T any](ctx context.Context, c *Coordinator, signals func(*lead) (a, b <-chan struct{}), look func() (T, bool, error), f func(T) error) error {
	l, err := c.leading()
	if err != nil {
		return err
	}
	var before T
	for first := true; ; first = false {
		a, b := signals(l)
		now, last, err := look()
		if err != nil {
			return err
		}
		if last {
			l.watching.forget()
		}
		if first || !reflect.DeepEqual(before, now) {
			if err := f(now); err != nil {
				return err
			}
		}
		if last {
			return nil
		}
		before = now
		select {
		case <-ctx.Done():
			return ctx.Err()
		case <-l.ctx.Done():
			return c.noLeader()
		case <-a:
		case <-b:
		}
	}
}

// Verdict reads a migration's verdict linearizably: it verifies its leadership first.
func (c *Coordinator) Verdict(ctx context.Context, id migration.ID) (api.VerdictReply, error) {
	l, err := c.leading()
	if err != nil {
		return api.VerdictReply{}, err
	}
	if l.dryIDs.taken(string(id)) {
		return api.VerdictReply{Phase: migration.Copying}, nil
	}
	if err := c.node.Fresh(ctx); err != nil {
		return api.VerdictReply{}, err
	}
	m, err := c.migrationRecord(id)
	if err != nil {
		return api.VerdictReply{}, err
	}
	out := api.VerdictReply{Phase: m.Phase, Verdict: m.Verdict()}
	c.node.Read(func(s *record.State) {
		w := s.Workloads[m.Workload]
		out.Epoch, out.Owner = w.Epoch, w.Owner
	})
	if p, _ := link.PeerFrom(ctx); p == pki.Worker(m.Source) && c.movedOn(m) {
		return api.VerdictReply{}, errs.New(errs.Conflict, "migration %s gave %s back to %s, and it has been given away since: what %s still holds of it must not run", id, m.Workload, m.Source, m.Source).
			WithNext("drover rm %s --host %s --force", m.Workload, m.Source)
	}
	return out, nil
}

// movedOn reports whether a migration ended with the workload on the source, and the owner or the epoch has changed
// since. A source that returns late with the tree still held must not act on the old verdict.
func (c *Coordinator) movedOn(m record.Migration) bool {
	epoch := m.Epoch
	switch {
	case !m.Phase.Final() || m.Verdict() == migration.Commit:
		return false
	case m.Verdict() == migration.Reclaim:
		epoch += 2
	}
	w, err := c.workloadRecord(m.Workload)
	return err != nil || w.Owner != m.Source || w.Epoch != epoch
}

// migrationNow joins a migration's record with what its driver knows.
func (l *lead) migrationNow(m record.Migration) api.Migration {
	live := l.drivers.Live(m.ID)
	reason, next := m.Reason, m.Next
	if m.Note != "" { // it has a reason only once it is decided, and a note only while it waits
		reason, next = m.Note, fmt.Sprintf("if that does not end: drover resolve %s", m.ID)
	}
	return api.Migration{
		ID: m.ID, Workload: m.Workload, Source: m.Source, Target: m.Target, Epoch: m.Epoch, Phase: m.Phase, Verdict: m.Verdict(),
		Reason: reason, Next: next, Options: m.Options, Plan: m.Plan, By: m.By, Blackout: m.Blackout,
		Downtime: api.NewDowntime(m.Options.Downtime, m.Predicted, m.Blackout), Transitions: m.Transitions, Progress: live.Source.Progress, Filling: live.Target.Filling, Findings: m.Findings,
		Reasons: append(migrationReasons(m, live.Waits), slowReasons(m, live.Source.Progress)...), Copied: m.Copied,
	}
}

func (c *Coordinator) hostRecords() (all []record.Host) {
	c.node.Read(func(s *record.State) { all = sorted(s.Hosts) })
	return all
}

func (c *Coordinator) hostRecord(name string) (h record.Host, err error) {
	c.node.Read(func(s *record.State) {
		var ok bool
		if h, ok = s.Hosts[name]; !ok {
			err = errs.New(errs.NotFound, "no host is called %q", name).WithNext("drover hosts")
		}
	})
	return h, err
}

func (c *Coordinator) workloadRecord(name string) (w record.Workload, err error) {
	c.node.Read(func(s *record.State) {
		var ok bool
		if w, ok = s.Workloads[name]; !ok {
			err = errs.New(errs.NotFound, "no workload is called %q", name).WithNext("drover workloads")
		}
	})
	return w, err
}

func (c *Coordinator) migrationRecord(id migration.ID) (m record.Migration, err error) {
	c.node.Read(func(s *record.State) {
		var ok bool
		if m, ok = s.Migrations[id]; !ok {
			err = errs.New(errs.NotFound, "no migration is called %q", id).WithNext("drover migrations")
		}
	})
	return m, err
}

// sorted returns a map's values in the order of its keys.
func sorted[K cmp.Ordered, V any](m map[K]V) []V {
	out := make([]V, 0, len(m))
	for _, k := range slices.Sorted(maps.Keys(m)) {
		out = append(out, m[k])
	}
	return out
}
