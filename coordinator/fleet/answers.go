package fleet

import (
	"context"
	"maps"
	"slices"
	"sync"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/internal/model/workload"
)

// answer is a workload's status from a direct query to its host, as opposed to a heartbeat.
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

// Note stores a workload's status from the reply to an order.
func (p *presence) Note(host string, st workload.Status) {
	p.answered(host, st.Name, answer{&st, p.nextQuestion()})
}

// Drop notes that a host has removed a workload.
func (p *presence) Drop(host, name string) { p.answered(host, name, answer{nil, p.nextQuestion()}) }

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

// overruleLocked reconciles a host's newest heartbeat with its answers to direct queries. An answer that agrees with
// the heartbeat is forgotten. One that disagrees replaces the heartbeat's status, which may be older.
func (p *presence) overruleLocked(host string) {
	for name, a := range p.answers[host] {
		if a.agrees(p.trees[name][host]) {
			delete(p.answers[host], name)
		} else {
			p.showLocked(host, name, a.status)
		}
	}
}

// disputed returns the workloads for which a host gave a direct answer that no heartbeat has confirmed yet.
func (p *presence) disputed(host string) []string {
	p.mu.Lock()
	defer p.mu.Unlock()
	return slices.Collect(maps.Keys(p.answers[host]))
}

// yield drops a host's answers to the questions numbered below asked, so that its next heartbeat prevails.
func (p *presence) yield(host string, asked uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.answers[host], func(_ string, a answer) bool { return a.asked < asked })
}

// Refresh asks a host for the status of the named workloads and caches the answers. If the host does not answer, its
// last report stays in place.
func (f *Fleet) Refresh(ctx context.Context, host string, names ...string) (answered bool) {
	h, err := f.node.Host(host)
	if err != nil {
		return false
	}
	ctx, cancel := context.WithTimeout(ctx, node.AskWithin)
	defer cancel()
	asked := f.nextQuestion()
	said := api.Heartbeat{}
	said.Facts.Name, said.Facts.Address = h.Name, h.Address
	if said.Workloads, err = f.Worker(h).Workloads(ctx); err == nil {
		said, err = f.Bound(said)
	}
	if err != nil {
		return false
	}
	for _, name := range names {
		a := answer{asked: asked}
		if i := slices.IndexFunc(said.Workloads, func(st workload.Status) bool { return st.Name == name }); i >= 0 {
			a.status = &said.Workloads[i]
		}
		f.answered(host, name, a)
	}
	return true
}

// RefreshHosts calls Refresh for one workload on several hosts in parallel. It skips silent hosts.
func (f *Fleet) RefreshHosts(ctx context.Context, name string, hosts ...string) {
	var asking sync.WaitGroup
	for _, host := range hosts {
		if !f.Silent(host, time.Now()) {
			asking.Go(func() { f.Refresh(ctx, host, name) })
		}
	}
	asking.Wait()
}

// SettleDisputes asks a host again about the answers that its heartbeat has contradicted. It does not block.
func (f *Fleet) SettleDisputes(host string) {
	if names := f.disputed(host); len(names) > 0 {
		f.disputes.Go(host, func() { // ends with the leadership term
			if asked := f.nextQuestion(); !f.Refresh(f.Lead, host, names...) {
				f.yield(host, asked)
			}
		})
	}
}
