package coordinator

import (
	"context"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/drive"
	"drover/coordinator/record"
	"drover/internal/migration"
	"drover/internal/workload"
	workerapi "drover/worker/api"
)

// strayLimit bounds the ending of one stray session.
const strayLimit = 90 * time.Second

// endStrays ends a host's sessions of migrations that are over. A migration that the record does not know has no
// verdict, and is left alone. So is a source that would resume a tree although the workload has moved on.
func (c *Coordinator) endStrays(l *lead, host record.Host, hb api.Heartbeat) {
	for _, st := range hb.Sessions {
		if st.Step == workerapi.StepDone || st.Step == workerapi.StepUndone {
			continue
		}
		m, err := c.migrationRecord(st.Migration)
		if err != nil || !m.Phase.Final() {
			continue
		}
		resumes := host.Name == m.Source && c.wouldResume(m, hb.Workloads)
		if resumes && c.movedOn(m) || !l.presence.claim(host.Name, m.ID) {
			continue
		}
		go func() { // ends with the lead
			defer l.presence.release(host.Name, m.ID)
			ctx, cancel := context.WithTimeout(l.ctx, strayLimit)
			defer cancel()
			if c.node.Fresh(ctx) != nil || resumes && c.movedOn(m) { // a leader that was deposed must not thaw what was given away since
				return
			}
			if err := endStray(ctx, c.worker(host), m); err != nil {
				c.log.Info("a stray session could not be ended yet", "migration", m.ID, "host", host.Name, "error", err)
				return
			}
			c.log.Info("a stray session was ended", "migration", m.ID, "host", host.Name, "verdict", m.Verdict())
		}()
	}
}

// wouldResume reports whether ending m's session on its source could start a tree there, or announce its address.
func (c *Coordinator) wouldResume(m record.Migration, trees []workload.Status) bool {
	i := slices.IndexFunc(trees, func(st workload.Status) bool { return st.Name == m.Workload })
	if i < 0 { // a heartbeat keeps only some of the trees that the record does not know
		_, err := c.workloadRecord(m.Workload)
		return err != nil
	}
	st := trees[i]
	if st.State == workload.Lost { // its service would be started again
		return st.Spec.Traits().Restarts
	}
	return st.Migration == m.ID && !st.Abandoned
}

func endStray(ctx context.Context, w workerapi.Worker, m record.Migration) (err error) {
	for _, a := range drive.Stray(m) {
		if a.Do == drive.Confirm {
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

// claim claims the task of ending a host's stray session. It returns false if that is already in progress.
func (p *presence) claim(host string, id migration.ID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	k := stray{host, id}
	if p.strays[k] {
		return false
	}
	p.strays[k] = true
	return true
}

func (p *presence) release(host string, id migration.ID) {
	p.mu.Lock()
	defer p.mu.Unlock()
	delete(p.strays, stray{host, id})
}

type stray struct {
	host string
	id   migration.ID
}
