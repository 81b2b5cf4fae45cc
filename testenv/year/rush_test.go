package year

import (
	"slices"
	"sync"
	"time"

	"drover/internal/errs"
	"drover/internal/wait"
	"drover/testenv/year/script"
)

// desks has the workload that each operator of a rush is giving an order about. It is safe for concurrent use.
type desks struct {
	mu    sync.Mutex
	about map[string]string
}

// begin notes an order, and reports whether another operator's order about the same workload or set is under way.
func (d *desks) begin(s script.Step) (contested bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	subject := s.Subject()
	for _, other := range d.about {
		contested = contested || subject != "" && other == subject
	}
	d.about[s.Operator] = subject
	return contested
}

func (d *desks) end(operator string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.about, operator)
}

// giveOrders plays one operator's steps of a round, each after the last has ended.
func (w *world) giveOrders(operator string, round script.Round, others *desks) {
	for _, s := range round {
		if s.Operator != operator || !wait.Sleep(w.ctx, s.At) {
			continue
		}
		if others.begin(s) {
			w.trace.count("orders that began during another operator's order about the same service", 1)
		}
		w.playStep(s)
		others.end(operator)
	}
}

// afterRefusal is how long an operator holds back after a refusal. Otherwise most orders would be spent on the same state.
const afterRefusal = time.Second

// order types a command of a rush. It follows no advice: that is mostly to abort a colleague's move, so that few would
// reach their freeze.
func (w *world) order(interrupt time.Duration, args []string) {
	if w.doUntil(interrupt, args...).code == errs.Conflict.ExitCode() {
		w.trace.count("orders that were refused for a conflict", 1)
		wait.Sleep(w.ctx, afterRefusal)
	}
}

// crashInProbation moves a workload, and kills it on the target once a client was told of a write there. The other members
// of its set stay healthy.
func (w *world) crashInProbation(args []string) {
	d, target := defined(args[0]), args[1]
	if !w.doAndObey(attention, "migrate", d.name, "--to", target, "--probation", "4s", "--detach").ok() {
		return
	}
	onProbation := func() bool {
		held := w.copies.where(func(c treeCopy) bool { return c.workload == d.name && c.host != target && c.idle > 0 })
		return len(held) > 0 && slices.ContainsFunc(w.copies.executing(d.name), func(c treeCopy) bool { return c.host == target })
	}
	began, arrived := time.Now(), false
	w.within(attention, func() bool {
		arrived = onProbation()
		return arrived || time.Since(began) > 2*time.Second && w.record.workload(d.name).Migration == ""
	})
	since := time.Now()
	client := w.clients[slices.IndexFunc(w.clients, func(c *client) bool { return c.name == d.name || c.keeper == d.name })]
	if arrived && w.within(2*time.Second, func() bool { return client.answered(since) }) && onProbation() {
		w.crash(args[:1])
		w.trace.count("crashes in probation after an acknowledged write", 1)
	}
}
