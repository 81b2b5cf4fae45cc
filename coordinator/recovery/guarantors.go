package recovery

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"drover/coordinator/consensus"
	"drover/coordinator/fleet"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/lease"
	"drover/internal/model/reason"
	"drover/internal/protocol"
)

// guarantors chooses the hosts whose promises renew a lease while no leader does, and has them revoke it; see
// internal/model/lease.
type guarantors struct {
	node  *node.Node
	fleet *fleet.Fleet
	term  uint64
}

// choose returns the guarantors that a lease should have: the hosts that get the workload's points, have one, and answer.
// It leaves out those whose loss would also stop the leader's renewals, unless there are no others. If no host is fit,
// the present ones stay, because they may come back.
func (g guarantors) choose(s *record.State, w record.Workload, coordinators []consensus.Server) []string {
	if s.Level() == protocol.Previous || w.Points == nil {
		return nil
	}
	var apart, needed []string
	for _, name := range w.Points.To {
		h, member := s.Hosts[name]
		kept := g.fleet.Kept(name, w.Name)
		switch {
		case !member || name == w.Owner || kept.Count == 0 || !w.Explains(name, kept):
		case g.fleet.Report(name).At.IsZero() || g.fleet.Silent(name, time.Now()):
		case g.fleet.NeededForMajority(h, coordinators):
			needed = append(needed, name)
		default:
			apart = append(apart, name)
		}
	}
	present := slices.DeleteFunc(slices.Clone(w.Lease.Guarantors.Current()), func(name string) bool { return s.Hosts[name].Name == "" })
	switch {
	case len(present) > 0 && time.Since(g.fleet.Since) < fleet.Silence: // not all have reported to this leader
		return present
	case len(apart) > 0:
		return apart
	case len(needed) > 0:
		return needed
	}
	return present
}

// promisedError says that a lease may still run on a guarantor's promise.
type promisedError struct{ left time.Duration }

func (e promisedError) Error() string {
	return "its host may have a promise of its point hosts for another " + e.left.Round(time.Second).String()
}

// expire completes the proof that a lease has expired: its guarantors revoke it, and their last promises must be over.
func (g guarantors) expire(ctx context.Context, w casualty) error {
	if w.expiry == nil || w.Lease.Guarantors == nil {
		return nil
	}
	idle, failed := g.revoke(ctx, w.Workload)
	revoked, left := w.Lease.Outwaited(idle)
	switch {
	case w.Lease.Guarantors.StoppedBy(revoked):
		w.expiry.Revoked = &lease.Guarantors{Hosts: revoked}
		return nil
	case left > 0:
		return errs.New(errs.Unavailable, "%w", promisedError{left}).WithNext("wait: it is recovered then, unless %s is back", w.Owner)
	}
	return errs.New(errs.Unavailable, "it may still run on the promises of %s: %w", strings.Join(w.Lease.Guarantors.All(), ", "), failed).
		WithNext("bring one of them back; or switch %s off, and say so: drover recover %s --off %[1]s --reason TEXT", w.Owner, w.Name)
}

// revoke asks all guarantors to revoke w's lease. It returns, for each that has, how long ago it made its last promise.
func (g guarantors) revoke(ctx context.Context, w record.Workload) (idle map[string]time.Duration, failed error) {
	ctx, cancel := context.WithTimeout(ctx, node.AskWithin)
	defer cancel()
	r := lease.Revocation{Owner: w.Owner, Grant: lease.Grant{Epoch: w.Lease.Epoch, ID: w.Lease.ID, Term: g.term}}
	idle = map[string]time.Duration{}
	var mu sync.Mutex
	var asking sync.WaitGroup
	for _, host := range w.Lease.Guarantors.All() {
		asking.Go(func() {
			var since time.Duration
			worker, err := g.fleet.Awake(host)
			if err == nil {
				since, err = worker.RevokeLease(ctx, w.Name, r)
			}
			mu.Lock()
			defer mu.Unlock()
			if err != nil {
				failed = errors.Join(failed, errs.Wrap(err, "ask %s", host))
				return
			}
			idle[host] = since
		})
	}
	asking.Wait()
	return idle, failed
}

// risks says why the loss of one machine would freeze a workload with a confirmed lease, or would not lead to its
// failover.
func (g guarantors) risks(w record.Workload) []reason.Reason {
	coordinators := g.node.Servers()
	needed := func(name string) bool {
		h, err := g.node.Host(name)
		return err == nil && g.fleet.NeededForMajority(h, coordinators)
	}
	const remedy = "run three coordinators on three machines: drover token new --role coordinator; or do without: drover protect %s --auto=false"
	hosts := w.Lease.Guarantors.Current()
	var why reason.Reason
	switch i := slices.IndexFunc(hosts, needed); {
	case needed(w.Owner):
		why = reason.New(reason.LeaseAtRisk, "%s cannot fail over: the coordinators have no majority without its host %s", w.Name, w.Owner).
			WithCommand(remedy, w.Name)
	case i >= 0:
		why = reason.New(reason.LeaseAtRisk, "the loss of %s would freeze %s: it stores its points, and the coordinators have no majority without it",
			hosts[i], w.Name).WithCommand("let another host store them, with drover protect %s --to HOST; or "+remedy, w.Name, w.Name)
	case len(hosts) == 0 && !fleet.OutlivesOne(coordinators):
		why = reason.New(reason.LeaseAtRisk, "the loss of a coordinator would freeze %s: no host with its restore points can renew its lease", w.Name).
			WithCommand("upgrade drover on all machines, and see that it gets points: drover show %s", w.Name)
	default:
		return nil
	}
	return []reason.Reason{why}
}
