package leasesim

import (
	"strings"
	"testing"
	"time"

	"drover/coordinator/protection"
	"drover/coordinator/record"
	"drover/coordinator/services"
	"drover/internal/model/lease"
	"drover/internal/model/migration"
	"drover/internal/model/restart"
	"drover/internal/model/safety"
	"drover/internal/model/workload"
)

var (
	unit    = workload.Spec{Name: name, Kind: workload.Adopt, Find: workload.Find{Unit: name}}
	command = workload.Spec{Name: name, Kind: workload.Run, Restart: workload.Always}
)

func TestAServiceUnderALeaseRunsOnOneHost(t *testing.T) {
	runAll(t, max(*schedules/4, 300), []workload.Spec{unit, command}, serviceFaults, "restarted under its lease", "restarted while the worker hangs",
		"restarted after the lease's end", "command waits for the release", "command restarted", "started after a boot", "start refused",
		"relinquished", "relinquishing refused", "armed and silent", "recovered by hand", "disarmed when it is back", "recovered", "frozen")
}

// systemd restarts a crashed unit, and somebody stops it, all while the worker hangs.
func TestAServiceThatWasStoppedUnseenCanBeStarted(t *testing.T) {
	w := newWorld(t, 1, unit, []fault{{"nothing", func(*world, *host, time.Duration) {}}}, map[string]int{})
	h, crash := w.owner(), 3*w.length
	w.after(crash, func() {
		h.ends(workload.Crashed)
		h.restartAt = crash + 4*step
	})
	w.after(crash+2*step, func() { h.worker = crash + 10*step })
	w.after(crash+6*step, func() { h.ends(workload.StoppedBy) })
	if err := w.run(); err != nil || w.tried["restart given up"] == 0 {
		t.Errorf("%v\n%s", err, strings.Join(w.trace, "\n"))
	}
}

// service is what a host has of a workload beyond the status of its last tree. A unit is pinned, as it is protected.
type service struct {
	dead      bool          // the tree that the worker follows has ended
	next      bool          // systemd has started one that the worker does not follow yet
	restartAt time.Duration // when systemd will, 0 if it has no restart scheduled
	cause     workload.Cause
	booted    bool // since the tree lived
	retired   bool
}

func (w *world) isService() bool { return w.spec.Kind != "" }
func (w *world) isUnit() bool    { return w.spec.Traits().Restarts }

func (h *host) restartState() restart.State {
	s := restart.State{
		Tree: h.tree.State, End: h.tree.End, Policy: h.w.spec.Restart, Rebooted: h.booted,
		Managed: h.w.isUnit(), Service: restart.Service{Pinned: true, Disarmed: h.retired, StaysDown: h.retired},
	}
	if h.retired {
		s.StopReason = restart.Relinquished
	}
	return s
}

// setEnd puts an end into the status.
func (h *host) setEnd(end workload.End) {
	h.tree.End = &end
	end.Armed = h.restartState().Armed()
	h.tree.Restartable = end.Armed
}

// rebooted is what the next worker makes of a reset.
func (h *host) rebooted() {
	if !h.w.isService() || h.tree.Name == "" {
		return
	}
	h.service = service{booted: true, retired: h.retired}
	h.tree.AsksToStart = h.restartState().StartsAfterBoot(true)
	h.setEnd(workload.End{Cause: workload.HostDown, At: h.stamp(), Restarting: h.tree.AsksToStart})
}

func (h *host) stamp() time.Time {
	h.w.ends++
	return time.Unix(h.w.ends, 0)
}

// ends ends the tree, frozen or not. systemd schedules a restart unless it has stopped the tree itself.
func (h *host) ends(cause workload.Cause) {
	if !h.up() || !h.next && (h.dead || h.tree.State != workload.Running) {
		return
	}
	if h.dead, h.next, h.cause = true, false, cause; h.w.isUnit() && cause == workload.Crashed {
		h.restartAt = h.w.now + step + h.w.upTo(2*h.w.length)
	}
}

// supervise lets systemd restart the unit, and the worker follow the service.
func (h *host) supervise() {
	w := h.w
	if h.restartAt != 0 && w.now >= h.restartAt {
		switch h.restartAt, h.next = 0, true; {
		case h.lapsed():
			w.note(h.name, "restarted after the lease's end")
		case w.now < h.worker:
			w.note(h.name, "restarted while the worker hangs")
		case h.held.ID != 0:
			w.note(h.name, "restarted under its lease")
		}
	}
	switch {
	case w.now < h.worker:
	case h.dead && h.tree.State == workload.Running:
		h.tree.State = workload.Exited
		h.setEnd(workload.End{Cause: h.cause, At: h.stamp(), Restarting: h.cause == workload.Crashed})
		if !w.isUnit() && h.held.ID != 0 {
			w.note(h.name, "command waits for the release")
		}
	case !h.restartState().Armed():
	case h.next:
		h.start(h.tree.Epoch)
	case !w.isUnit() && h.held.ID == 0:
		w.note(h.name, "command restarted")
		h.start(h.tree.Epoch)
	case w.isUnit() && h.restartAt == 0 && h.tree.End.Restarts(): // the next tree has come and gone while the worker hung
		w.note(h.name, "restart given up")
		polled, _ := restart.Next(h.restartState(), restart.ManagerPolled{})
		h.setEnd(*polled.End)
	}
}

// retire keeps the host from starting the workload.
func (h *host) retire() {
	if h.retired, h.next, h.restartAt, h.tree.AsksToStart = true, false, 0, false; h.tree.End != nil {
		h.setEnd(workload.End{Cause: h.tree.End.Cause, At: h.tree.End.At})
	}
}

// withdraw gives a service the epoch that its host has after an order that it has not carried out.
func (h *host) withdraw(epoch migration.Epoch) {
	switch {
	case !h.w.isService() || h.tree.Name == "":
	case h.tree.State != workload.Running:
		if h.tree.Restartable && h.tree.Epoch+1 < epoch { // it was not the last owner
			h.retire()
		}
		h.tree.Epoch = epoch + 1
	case h.tree.Epoch+1 == epoch && h.tree.Last != nil:
		h.tree.Epoch = epoch
	}
}

// relinquishes reports whether the owner lets another host have a workload that has ended. One that does not answer does so
// only if the record knows that it cannot restart it.
func (w *world) relinquishes(sees record.Workload) bool {
	h := w.host(sees.Owner)
	switch {
	case !w.isService():
	case !h.talks():
		if _, err := protection.ProofOf(sees, true, ""); err != nil {
			w.note(h.name, "armed and silent")
			return false
		}
	case h.tree.State == workload.Running || h.next || h.restartAt != 0:
		w.note(h.name, "relinquishing refused")
		return false
	default:
		w.note(h.name, "relinquished")
		h.retire()
	}
	return true
}

// asks has the leader start what a host asks for after its boot. The proposal competes with a recovery.
func (h *host) asks(sees record.Workload) {
	if !services.MayStart(sees, h.tree) {
		return
	}
	h.w.later(2, func() {
		if h.w.apply(record.WorkloadRaise{Name: name, Epoch: sees.Epoch, Owner: h.name}) == nil {
			h.w.note(h.name, "started after a boot")
		} else {
			h.w.note(h.name, "start refused")
		}
	})
}

// tend is drover start, once all is repaired, of a service that somebody has stopped.
func (w *world) tend() {
	h, wl := w.owner(), w.workload()
	if wl.Life == record.Exited && h.talks() && h.tree.State != workload.Running && !h.tree.End.Restarts() {
		_ = w.apply(record.WorkloadRaise{Name: name, Epoch: wl.Epoch, Owner: h.name})
	}
}

// checkStarts holds if only the owner can start a tree that no lease would stop.
func (w *world) checkStarts() error {
	for _, h := range w.hosts {
		if h.held == (lease.Held{}) && (h.restartAt != 0 || h.tree.Restartable) {
			if err := safety.OnlyOwnerStarts([]string{h.name}, w.workload().Owner, nil); err != nil {
				return err
			}
		}
	}
	return nil
}

var serviceFaults = []fault{
	{"crash", func(_ *world, h *host, _ time.Duration) { h.ends(workload.Crashed) }},
	{"crash, and a cut", func(w *world, h *host, until time.Duration) {
		h.ends(workload.Crashed)
		w.after(w.upTo(2*time.Second), func() { h.cut = until })
	}},
	{"systemctl stop, and start", func(w *world, h *host, _ time.Duration) {
		if w.isUnit() {
			h.ends(workload.StoppedBy)
			w.after(w.upTo(3*w.length), func() {
				if h.up() && !h.booted && !h.retired && h.dead && !h.next && h.restartAt == 0 {
					h.restartAt = w.now + step
				}
			})
		}
	}},
	{"quick reboot", func(w *world, h *host, _ time.Duration) { h.reset(w.now + w.upTo(w.length)) }},
	{"drover recover", func(w *world, _ *host, _ time.Duration) {
		sees, to := w.workload(), w.hosts[w.IntN(len(w.hosts))]
		if !sees.Ended() || to.name == sees.Owner || !to.talks() || !w.relinquishes(sees) {
			return
		}
		w.later(2, func() {
			if w.apply(record.WorkloadRecover{Name: name, Epoch: sees.Epoch, To: to.name}) == nil {
				w.note(to.name, "recovered by hand")
			}
		})
	}},
}
