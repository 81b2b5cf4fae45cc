package moves

import (
	"context"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/transfer/link"
	workerapi "drover/worker/api"
)

// orphanLimit bounds the ending of one orphaned session.
const orphanLimit = 90 * time.Second

// EndOrphanSessions ends a host's sessions of migrations that are over. A migration that the record does not know has no
// verdict, and is left alone. So is a source that would resume a tree although the workload has moved on.
func (mv *Moves) EndOrphanSessions(host record.Host, hb api.Heartbeat) {
	for _, st := range hb.Sessions {
		if st.Step == workerapi.StepDone || st.Step == workerapi.StepUndone {
			continue
		}
		m, err := mv.node.Migration(st.Migration)
		if err != nil || !m.Phase.Final() {
			continue
		}
		resumes := host.Name == m.Source && mv.wouldResume(m, hb.Workloads)
		if resumes && mv.MovedOn(m) {
			continue
		}
		mv.orphans.Go(host.Name+" "+string(m.ID), func() { // ends with the leadership term
			ctx, cancel := context.WithTimeout(mv.fleet.Lead, orphanLimit)
			defer cancel()
			if mv.node.Fresh(ctx) != nil || resumes && mv.MovedOn(m) { // a leader that was deposed must not thaw what was given away since
				return
			}
			if err := endOrphan(ctx, mv.fleet.Worker(host), m); err != nil {
				mv.node.Log.Info("a stray session could not be ended yet", "migration", m.ID, "host", host.Name, "error", err)
				return
			}
			mv.node.Log.Info("a stray session was ended", "migration", m.ID, "host", host.Name, "verdict", m.Verdict())
		})
	}
}

// wouldResume reports whether ending m's session on its source could start a tree there, or announce its address.
func (mv *Moves) wouldResume(m record.Migration, trees []workload.Status) bool {
	i := slices.IndexFunc(trees, func(st workload.Status) bool { return st.Name == m.Workload })
	if i < 0 { // a heartbeat keeps only some of the trees that the record does not know
		_, err := mv.node.Workload(m.Workload)
		return err != nil
	}
	st := trees[i]
	if st.State == workload.Lost { // its service would be started again
		return st.Spec.Traits().Restarts
	}
	return st.Migration == m.ID && !st.Abandoned
}

func endOrphan(ctx context.Context, w workerapi.Calls, m record.Migration) (err error) {
	for _, a := range Stray(m) {
		if a.Do == Confirm {
			_, err = w.Confirm(ctx, m.ID, a.Epoch)
		} else {
			_, err = w.Decide(ctx, m.ID, a.Verdict, a.Epoch)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Verdict reads a migration's verdict linearizably: it verifies its leadership first.
func (mv *Moves) Verdict(ctx context.Context, id migration.ID) (api.VerdictReply, error) {
	if mv.dryIDs.Taken(string(id)) {
		return api.VerdictReply{Phase: migration.Copying}, nil
	}
	if err := mv.node.Fresh(ctx); err != nil {
		return api.VerdictReply{}, err
	}
	m, err := mv.node.Migration(id)
	if err != nil {
		return api.VerdictReply{}, err
	}
	if p, _ := link.PeerFrom(ctx); p == pki.Worker(m.Source) && m.SourceWaits() {
		return api.VerdictReply{Phase: migration.Held}, nil
	}
	out := api.VerdictReply{Phase: m.Phase, Verdict: m.Verdict()}
	mv.node.Read(func(s *record.State) {
		w := s.Workloads[m.Workload]
		out.Epoch, out.Owner = w.Epoch, w.Owner
	})
	if p, _ := link.PeerFrom(ctx); p == pki.Worker(m.Source) && mv.MovedOn(m) {
		return api.VerdictReply{}, errs.New(errs.Conflict, "migration %s gave %s back to %s, and it has been given away since: what %s still holds of it must not run", id, m.Workload, m.Source, m.Source).
			WithNext("drover rm %s --host %s --force", m.Workload, m.Source)
	}
	return out, nil
}

// MovedOn reports whether a migration ended with the workload on the source, and the owner or the epoch has changed
// since. A source that returns late with the tree still held must not act on the old verdict.
func (mv *Moves) MovedOn(m record.Migration) bool {
	epoch := m.Epoch
	switch {
	case !m.Phase.Final() || m.Verdict() == migration.Commit:
		return false
	case m.Verdict() == migration.Reclaim:
		epoch += 2
	}
	w, err := mv.node.Workload(m.Workload)
	return err != nil || w.Owner != m.Source || w.Epoch != epoch
}
