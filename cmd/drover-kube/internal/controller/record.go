package controller

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"time"

	core "k8s.io/api/core/v1"

	"drover/cmd/drover-kube/internal/pods"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
)

// unasked explains the failure of a call to drover's cluster.
func unasked(err error) error {
	if errs.KindOf(err) == errs.Forbidden {
		return fmt.Errorf("drover refuses the key of drover-kube; register it with `drover operator set NAME --role pods --key FILE`: %w", err)
	}
	return fmt.Errorf("drover's coordinators do not answer: %w", err)
}

// recordOf asks for the migrations of a hop's workloads. A workload is read first, because it goes last. underWay
// is one that decides the state, unless all have ended.
func recordOf(ctx context.Context, drover api.Calls, names []string) (r Record, underWay api.Migration, err error) {
	seen := map[State]bool{}
	for _, name := range names {
		w, err := drover.Workload(ctx, name)
		if err != nil && errs.KindOf(err) != errs.NotFound {
			return r, underWay, err
		}
		r.Adopted = r.Adopted || err == nil
		all, err := drover.Migrations(ctx, name)
		if err != nil && errs.KindOf(err) != errs.NotFound {
			return r, underWay, err
		}
		if len(all) == 0 {
			seen[forgotten(w)] = true
			continue
		}
		m := all[0]
		seen[stateOf(m.Phase)], r.Pause = true, max(r.Pause, m.Blackout)
		r.Paused, r.Reclaimed = r.Paused || isPaused(m.Phase), r.Reclaimed || m.Verdict == migration.Reclaim
		if state := stateOf(m.Phase); state == Moving || state == Released && underWay.ID == "" {
			underWay = m
		}
		if stateOf(m.Phase) == RolledBack {
			r.Why = cmp.Or(r.Why, m.Reason)
			r.Occupied = r.Occupied || reason.Find(m.Reasons, reason.VolumeOccupied).Code != ""
		} else if m.Phase.Decided() && !m.Phase.Final() && time.Since(m.Transitions[len(m.Transitions)-1].Time) > time.Minute {
			r.Why = "its migration has not ended; see drover explain " + string(m.ID)
		}
	}
	switch {
	case seen[Moving]:
		r.State = Moving
	case seen[Released]:
		r.State = Released
	case seen[Split] || seen[Done] && seen[RolledBack]:
		r.State = Split
	case seen[Done]:
		r.State = Done
	case seen[RolledBack]:
		r.State = RolledBack
	default:
		r.State = NotBegun
	}
	return r, underWay, nil
}

func isPaused(p migration.Phase) bool { return p != migration.Admitted && p != migration.Copying }

// awaitChange waits a little for the hop's migration to pause, to run on the target or to end, and reports whether it has.
func (h hop) awaitChange(ctx context.Context) (changed bool) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	was := h.underWay.Phase
	_ = h.drover.WatchMigration(ctx, h.underWay.ID, func(m api.Migration) error { // the next step asks again
		if changed = stateOf(m.Phase) != stateOf(was) || isPaused(m.Phase) != isPaused(was); changed {
			return io.EOF
		}
		return nil
	})
	return changed
}

// forgotten returns the state of a workload of which the record has no migration. It keeps only the last thousand. If the
// workload has left its source all the same, a person has to look.
func forgotten(w api.Workload) State {
	if w.Spec.Pod != nil && w.Owner != w.Labels[sourceLabel] {
		return Split
	}
	return NotBegun
}

// sourceLabel names the host on which a workload was adopted.
const sourceLabel = "kubernetes/source"

func stateOf(p migration.Phase) State {
	switch p {
	case migration.Released:
		return Released
	case migration.Done:
		return Done
	case migration.RolledBack:
		return RolledBack
	}
	if p.Verdict() == migration.Abort { // the replacement will never run, even if a host has yet to confirm that
		return RolledBack
	}
	return Moving
}

// sweep releases the workloads of hops that are over, which their hosts may have missed.
func (c *Controller) sweep(ctx context.Context) error {
	drover, err := c.findCoordinator(ctx)
	if err != nil {
		return err
	}
	all, err := drover.Workloads(ctx) // first: a replacement is older than its workloads
	if all = slices.DeleteFunc(all, func(w api.Workload) bool { return w.Spec.Pod == nil || w.Migration != "" }); err != nil || len(all) == 0 {
		return err
	}
	marked, err := GetObject[core.PodList](ctx, c.Kube, "/api/v1/pods", "labelSelector", pods.RoleLabel+"="+string(pods.Arriving))
	if err != nil {
		return err
	}
	nodes, err := GetObject[core.NodeList](ctx, c.Kube, "/api/v1/nodes", "resourceVersion", "0")
	if err != nil {
		return err
	}
	for _, w := range all {
		ours := slices.ContainsFunc(nodes.Items, func(n core.Node) bool { return hostOf(n.Name) == w.Owner })
		if ours && !slices.ContainsFunc(marked.Items, func(p core.Pod) bool { return string(p.UID) == w.Spec.Pod.Next }) {
			err = cmp.Or(release(ctx, drover, w.Name), err)
		}
	}
	return err
}

// release makes drover forget containers, so that only the kubelet manages them.
func release(ctx context.Context, drover api.Calls, names ...string) error {
	for _, name := range names {
		if _, err := drover.Release(ctx, name); err != nil && errs.KindOf(err) != errs.NotFound {
			return err
		}
	}
	return nil
}

// findCoordinator returns a coordinator that knows the leader, or nil and an error.
func (c *Controller) findCoordinator(ctx context.Context) (api.Calls, error) {
	found, err := c.Drover.Find(ctx)
	if err != nil {
		return nil, err
	}
	return found, nil
}
