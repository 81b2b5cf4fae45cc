package leasesim

import (
	"time"

	"drover/coordinator/record"
	"drover/coordinator/services"
	"drover/internal/model/lease"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// host is a machine with its worker, guard, keeper and tree.
type host struct {
	w        *world
	name     string
	rate     int
	watchdog time.Duration

	// Until when it is off, suspended or cut off, and each of its processes hangs.
	off, asleep, cut, worker, keeper, guard time.Duration
	noCoordinators                          time.Duration // until then it reaches only the other hosts
	// stale is the only coordinator that it reaches until staleUntil.
	stale      *leader
	staleUntil time.Duration

	tree    workload.Status
	held    lease.Held
	frozen  bool
	unfed   time.Duration // for so long the watchdog has been
	excused time.Duration // until then only the kernel's fence is promised
	request int           // the one whose reply it waits for
	askAt   time.Duration
	service
	guarantor
}

// clock returns its CLOCK_BOOTTIME.
func (h *host) clock() time.Duration { return time.Hour + h.w.now*time.Duration(h.rate)/1000 }

func (h *host) up() bool        { return h.w.now >= max(h.off, h.asleep) }
func (h *host) connected() bool { return h.up() && h.w.now >= max(h.cut, h.worker) }
func (h *host) talks() bool     { return h.connected() && h.w.now >= max(h.noCoordinators, h.w.outage) }
func (h *host) lapsed() bool    { return h.held.ID != 0 && h.clock() >= h.held.Until }
func (h *host) runs() bool {
	return h.up() && (h.tree.State == workload.Running && !h.dead || h.next) && !h.frozen
}
func (h *host) heard() bool { return h.runs() && !h.lapsed() }

func (h *host) start(epoch migration.Epoch) {
	h.tree, h.service = workload.Status{Name: name, Spec: h.w.spec, Epoch: epoch, State: workload.Running, Last: h.tree.End}, service{}
}

func (h *host) reset(until time.Duration) {
	h.off, h.held, h.frozen, h.unfed, h.tree.State = until, lease.Held{}, false, 0, workload.Lost
	h.rebooted()
	h.restartWorker()
}

func (h *host) tick() {
	if !h.up() {
		h.excused = h.w.now + lease.FreezeWithin + 2*h.watchdog
		return
	}
	if h.w.isService() {
		h.supervise()
	}
	h.enforce()
	h.seekPromises()
	if !h.talks() || h.w.now < h.askAt {
		return
	}
	if h.held.ID != 0 && h.held.Obsolete(h.tree) {
		h.held = lease.Held{}
	}
	to := h.stale
	if h.w.now >= h.staleUntil {
		to = h.w.leader()
		h.heartbeat(to)
	}
	if h.askAt = h.w.now + time.Second; h.tree.State == workload.Running || h.held.ID != 0 {
		h.ask(to)
	}
}

// enforce freezes the tree as late as a host may, if any of its processes can.
func (h *host) enforce() {
	able := h.w.now >= min(h.worker, h.keeper, h.guard)
	if h.unfed += step; h.w.now >= h.guard || h.held.ID == 0 {
		h.unfed = 0
	}
	switch {
	case h.watchdog > 0 && h.unfed >= 2*h.watchdog: // as an iTCO does
		h.w.note(h.name, "watchdog fires")
		h.reset(h.w.now + time.Second)
	case !able && h.watchdog == 0:
		h.excused = h.w.now + lease.FreezeWithin
	case able && !h.frozen && h.lapsed() && h.clock()-h.held.Until > lease.FreezeWithin-step:
		h.frozen = true
		h.w.note(h.name, "frozen")
	case able && h.frozen && !h.lapsed():
		if h.frozen = false; h.runs() {
			h.w.note(h.name, "thawed")
		}
	}
}

// heartbeat is as much of a heartbeat as recoveries need. It gets lost more often than a claim.
func (h *host) heartbeat(to *leader) {
	switch w := to.sees; {
	case !h.w.calm && h.w.IntN(2) == 0:
	case h.tree.State == workload.Running && services.Outlived(w, record.Migration{}, h.name, h.tree):
		h.tree.State = workload.Fenced
		h.retire()
	case h.tree.End != nil && !h.retired && services.Outlived(w, record.Migration{}, h.name, h.tree):
		if h.tree.Restartable {
			h.w.note(h.name, "disarmed when it is back")
		}
		h.retire()
	case w.Owner == h.name && w.Life == record.Starting:
		if !h.w.calm && h.w.IntN(5) == 0 {
			h.w.note(h.name, "the restore fails")
			h.withdraw(w.Epoch)
		} else {
			h.start(w.Epoch)
		}
		_ = h.w.apply(services.Settled(w, h.tree))
	case w.Owner == h.name:
		if news := services.News(w, h.tree, h.w.wall.Add(h.w.now)); news != nil {
			_ = h.w.apply(news)
		}
		h.asks(w)
	}
}

func (h *host) ask(to *leader) {
	h.request++
	request, sent := h.request, h.clock()
	claim := lease.Claim{Workload: name, Epoch: h.tree.Epoch, Holds: h.held.ID}
	h.w.later(15, func() {
		to.hear(h, claim, func(a lease.Answer) {
			if request != h.request || !h.up() { // it may have waited in a buffer during a cut
				return
			}
			if a.Released && h.held.ID != 0 {
				h.w.note(h.name, "released")
			}
			if h.held.ID != 0 || h.tree.State == workload.Running { // a new lease needs a tree
				h.held = h.held.After(claim, a, sent)
			}
			if a.ID == 0 && h.w.isService() && h.tree.End != nil && !h.tree.Restartable {
				h.held = lease.Held{}
			}
			h.askAt = h.w.now + lease.RenewEvery(max(h.held.For, lease.Min))
		})
	})
}
