package services

import (
	"context"
	"path"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/fleet"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/protocol"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

const (
	compareEvery = time.Second
	sendWithin   = time.Minute
)

// Decide records a change of a host's decisions, and returns them all once its worker has them.
func (v *Inventories) Decide(ctx context.Context, host string, change api.DecisionChange) (workerapi.LocalDecisions, error) {
	h, err := v.node.Host(host)
	if err != nil || len(change.All()) == 0 {
		return h.Decisions, err
	}
	if err := v.admit(ctx, h, change); err != nil {
		return h.Decisions, err
	}
	if err := v.node.Record(ctx, record.HostDecide{Name: host, DecisionChange: change}); err != nil {
		return h.Decisions, err
	}
	sent, err := v.send(ctx, host)
	if err != nil {
		return sent, errs.New(errs.Unavailable, "the decision is recorded, and host %s gets it when it answers: %w", host, err).
			WithNext(fleet.SeeWorker)
	}
	return sent, nil
}

// admit refuses a name that nothing on the host has, since it is probably a relative or misspelt path. A path may be
// decided before it exists.
func (v *Inventories) admit(ctx context.Context, h record.Host, change api.DecisionChange) error {
	if v.node.Level() <= protocol.Previous {
		return node.UpgradeUnfinished("a decision about a host's local state")
	}
	if err := change.Check(); err != nil {
		return err
	}
	names := slices.DeleteFunc(slices.Clone(change.Stay), func(name string) bool {
		return path.IsAbs(name) || slices.Contains(h.Decisions.Stay, name)
	})
	if len(names) == 0 {
		return nil
	}
	items, err := v.ask(ctx, h.Name, workerapi.LocalQuery{})
	if err != nil {
		return err
	}
	for _, name := range names {
		if !slices.ContainsFunc(items, func(item workerapi.LocalItem) bool { return item.Name == name }) {
			return errs.New(errs.NotFound, "host %s has no unit, job, account or package %.200q, and a path begins with /", h.Name, name).
				WithNext("drover list local %s --verbose", h.Name)
		}
	}
	return nil
}

// send gives a host its decisions. It reads them when it has its turn, so that older ones never arrive after newer ones.
func (v *Inventories) send(ctx context.Context, host string) (workerapi.LocalDecisions, error) {
	found, _ := v.sending.LoadOrStore(host, make(chan struct{}, 1))
	turn := found.(chan struct{})
	select {
	case turn <- struct{}{}:
		defer func() { <-turn }()
	case <-ctx.Done():
		return workerapi.LocalDecisions{}, ctx.Err()
	}
	h, err := v.node.Host(host)
	if err != nil {
		return h.Decisions, err
	}
	w, err := v.worker(ctx, host)
	if err != nil {
		return h.Decisions, err
	}
	ctx, cancel := context.WithTimeout(ctx, sendWithin)
	defer cancel()
	return h.Decisions, errs.Wrap(w.DecideLocal(ctx, h.Decisions), "send host %s its decisions", host)
}

// isDue reports whether a host's last heartbeat had other decisions than the record.
func (v *Inventories) isDue(h record.Host) bool {
	facts := v.fleet.LastFacts(h.Name)
	return facts.Format > protocol.Previous && v.node.Level() > protocol.Previous && facts.DecisionsSum != h.Decisions.Sum()
}

func (v *Inventories) sendIfDue(ctx context.Context, host string) error {
	h, err := v.node.Host(host)
	if err != nil || !v.isDue(h) {
		return err
	}
	_, err = v.send(ctx, host)
	return err
}

// Run keeps the workers' decisions equal to the record's, until ctx is done.
func (v *Inventories) Run(ctx context.Context) {
	for wait.Sleep(ctx, compareEvery) {
		for _, h := range v.node.Hosts() {
			if !v.isDue(h) || v.fleet.Silent(h.Name, time.Now()) {
				continue
			}
			v.resends.Go(h.Name, func() {
				if _, err := v.send(ctx, h.Name); err != nil {
					v.node.Log.Info("could not send a host its decisions", "host", h.Name, "error", err)
				}
			})
		}
	}
}
