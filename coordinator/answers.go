package coordinator

// This file keeps the leader's view of a workload as new as what a command has reported of it.
//
// Heartbeats alone cannot: the next one comes up to a second after an order, and one that was made before the order may
// arrive after it. So the leader asks the host after each order. That answer stands until a heartbeat agrees with it. A
// heartbeat that disagrees may be older or newer, and the host is asked again.

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/drive"
	"drover/coordinator/record"
	"drover/internal/migration"
	"drover/internal/workload"
)

// answer is what a host has said of one workload when it was asked.
type answer struct {
	status *workload.Status // nil if the host has nothing of it
	asked  uint64           // the number of the question; see nextQuestion
}

// agrees reports whether a heartbeat's status says the same as the answer, apart from figures.
func (a answer) agrees(st *workload.Status) bool {
	if a.status == nil || st == nil {
		return a.status == st
	}
	return a.status.Epoch == st.Epoch && a.status.State == st.State && a.status.Migration == st.Migration
}

// nextQuestion numbers a question to a host. Its answer includes the effect of every order that has returned by now.
func (p *presence) nextQuestion() uint64 { return p.questions.Add(1) }

// answered stores a host's answer, unless a later question has been answered already.
func (p *presence) answered(host, name string, a answer) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.answers[host][name].asked > a.asked {
		return
	}
	if p.answers[host] == nil {
		p.answers[host] = map[string]answer{}
	}
	p.answers[host][name] = a
	p.showLocked(host, name, a.status)
}

// note stores a workload's status from the reply to an order.
func (p *presence) note(host string, st workload.Status) {
	p.answered(host, st.Name, answer{&st, p.nextQuestion()})
}

// drop notes that a host has removed a workload.
func (p *presence) drop(host, name string) { p.answered(host, name, answer{nil, p.nextQuestion()}) }

func (p *presence) showLocked(host, name string, st *workload.Status) {
	if st == nil {
		p.dropLocked(host, name)
		return
	}
	if w := p.said[host]; !slices.Contains(w.names, name) {
		w.names = append(w.names, name)
		p.said[host] = w
	}
	p.noteLocked(host, st)
}

// overruleLocked forgets the answers that the host's newest heartbeat agrees with, and shows the others in its place.
func (p *presence) overruleLocked(host string) {
	for name, a := range p.answers[host] {
		if a.agrees(p.trees[name][host]) {
			delete(p.answers[host], name)
		} else {
			p.showLocked(host, name, a.status)
		}
	}
}

// disputed returns the workloads of which no heartbeat of a host has agreed with its answer yet.
func (p *presence) disputed(host string) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Keys(p.answers[host]))
}

// yield lets a host's next heartbeat replace its answers to the questions before asked.
func (p *presence) yield(host string, asked uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.answers[host], func(_ string, a answer) bool { return a.asked < asked })
}

// refresh asks a host how some workloads are, for all views to show. If it does not answer, what it said last stays.
func refresh(ctx context.Context, c *Coordinator, l *lead, host string, names ...string) (answered bool) {
	h, err := c.hostRecord(host)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, askWithin)
	defer cancel()
	asked := l.presence.nextQuestion()
	said := api.Heartbeat{}
	said.Facts.Name, said.Facts.Address = h.Name, h.Address
	if said.Workloads, err = c.worker(h).Workloads(ctx); err == nil {
		said, err = c.bound(said)
	}
	if err != nil {
		return false
	}
	for _, name := range names {
		a := answer{asked: asked}
		if i := slices.IndexFunc(said.Workloads, func(st workload.Status) bool { return st.Name == name }); i >= 0 {
			a.status = &said.Workloads[i]
		}
		l.presence.answered(host, name, a)
	}
	return true
}

// refreshHosts is like refresh, for one workload on those of several hosts that are not silent.
func refreshHosts(ctx context.Context, c *Coordinator, l *lead, name string, hosts ...string) {
	var asking sync.WaitGroup
	for _, host := range hosts {
		if !l.presence.silent(host, time.Now()) {
			asking.Go(func() { refresh(ctx, c, l, host, name) })
		}
	}
	asking.Wait()
}

// settleDisputes asks a host again about the answers that its heartbeat has contradicted. It does not block.
func settleDisputes(c *Coordinator, l *lead, host string) {
	names := l.presence.disputed(host)
	if len(names) == 0 {
		return
	}
	release, free := l.disputes.take(host)
	if !free {
		return
	}
	go func() { // ends with the lead
		defer release()
		if asked := l.presence.nextQuestion(); !refresh(l.ctx, c, l, host, names...) {
			l.presence.yield(host, asked)
		}
	}()
}

// refreshingLog is the record for the drivers of migrations. It asks a migration's hosts about the workload before it
// records the end, so that whoever sees the end also sees the states in which it has left the trees.
type refreshingLog struct {
	drive.Log
	c *Coordinator
	l *lead
}

func (r refreshingLog) Propose(ctx context.Context, by string, change record.Change) (uint64, error) {
	step, _ := change.(record.Step)
	if slices.Contains(step.Events, migration.EvConfirm) || slices.Contains(step.Events, migration.EvUndone) {
		if m, err := r.c.migrationRecord(step.Migration); err == nil {
			refreshHosts(ctx, r.c, r.l, m.Workload, m.Source, m.Target)
		}
	}
	return r.Log.Propose(ctx, by, change)
}
