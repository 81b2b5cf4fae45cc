package moves

import (
	"context"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/evidence"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// Evidence reads a migration's evidence linearizably, and then asks the other coordinators for their applied index.
func (mv *Moves) Evidence(ctx context.Context, id migration.ID) (api.Evidence, error) {
	if err := mv.node.Fresh(ctx); err != nil {
		return api.Evidence{}, err
	}
	m, err := mv.node.Migration(id)
	if err != nil {
		return api.Evidence{}, err
	}
	out := evidence.Of(m)
	for _, s := range mv.node.Servers() {
		r := api.Replica{Name: s.Name, Index: mv.node.Applied()}
		if s.Name != mv.node.Name {
			self, _ := mv.members.AskPeer(ctx, s.Peer) // one that does not answer has index 0
			r.Index = self.Index
		}
		out.Replicas = append(out.Replicas, r)
	}
	return out, nil
}

// Situation queries both hosts and returns the decisions that a person can make about a migration.
func (mv *Moves) Situation(ctx context.Context, id migration.ID) (api.Situation, error) {
	if err := mv.node.Fresh(ctx); err != nil {
		return api.Situation{}, err
	}
	m, err := mv.node.Migration(id)
	if err != nil {
		return api.Situation{}, err
	}
	var w record.Workload
	mv.node.Read(func(s *record.State) { w = s.Workloads[m.Workload] })
	var source, target evidence.Word
	var both sync.WaitGroup
	both.Go(func() { source = mv.wordOf(ctx, m, migration.Source) })
	both.Go(func() { target = mv.wordOf(ctx, m, migration.Target) })
	both.Wait()
	return evidence.Assess(m, w, source, target), ctx.Err()
}

// wordOf queries a host's session of m. A missing answer counts only if the host's heartbeats have stopped too.
func (mv *Moves) wordOf(ctx context.Context, m record.Migration, role migration.Role) evidence.Word {
	name := m.Host(role)
	said := mv.fleet.Report(name)
	word := evidence.Word{Answer: api.Answer{Host: name, Role: role, Heard: said.At, Boot: mv.fleet.Boot(name)}}
	if st, ok := mv.fleet.Status(name, m.Workload); ok {
		word.Lives = st.Epoch > m.Epoch && (st.State == workload.Running || st.State == workload.Stopped)
		word.Lost = st.Epoch > m.Epoch && st.State == workload.Lost
	}
	h, err := mv.node.Host(name)
	if err != nil {
		word.Removed = true
		return word
	}
	ctx, cancel := context.WithTimeout(ctx, node.AskWithin)
	defer cancel()
	st, err := mv.fleet.Worker(h).Session(ctx, m.ID)
	now := time.Now()
	switch errs.KindOf(err) {
	case errs.NotFound:
		word.Heard, word.Absent = now, true
	case errs.Unavailable, errs.Timeout, errs.Aborted:
		word.Error = err.Error()
		word.Early = !mv.fleet.Silent(name, now)
		if word.Silent = said.At; said.At.IsZero() { // it has never been heard of by this leader
			word.Silent = mv.fleet.Since
		}
	default:
		word.Heard = now
		if err != nil {
			word.Error = err.Error()
			break
		}
		word.Take(st)
	}
	return word
}

// Resolve records a person's decision if the current situation allows it and the migration has not changed since that
// check.
func (mv *Moves) Resolve(ctx context.Context, id migration.ID, req api.ResolveRequest) (api.Migration, error) {
	if err := req.Check(); err != nil {
		return api.Migration{}, err
	}
	now, err := mv.Situation(ctx, id)
	if err != nil {
		return api.Migration{}, err
	}
	if why := evidence.Refusal(now, req.Decision); why != "" {
		kind := errs.Refused
		if len(now.Choices) == 0 && (now.Phase.Final() || !now.Phase.Decided()) {
			kind = errs.Conflict
		}
		return api.Migration{}, errs.New(kind, "that the %s of %s cannot be decided: %s", req.Decision, id, why).WithNext("drover resolve %s says what can", id)
	}
	m, err := mv.node.Migration(id)
	if err != nil {
		return api.Migration{}, err
	}
	index, err := mv.node.Propose(ctx, node.By(ctx), record.Resolve{
		Migration: id, From: now.Phase, Epoch: now.Epoch, Decision: req.Decision, Host: req.Vouch, Reason: req.Reason, Answers: now.Answers,
	})
	if err != nil {
		return api.Migration{}, err
	}
	mv.node.Log.Warn("an operator resolved a migration", "migration", id, "workload", m.Workload, "host", req.Vouch,
		"decision", req.Decision, "by", node.By(ctx), "reason", req.Reason, "index", index)
	return mv.status.Migration(ctx, id)
}
