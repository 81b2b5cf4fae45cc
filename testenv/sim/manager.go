package sim

import (
	"syscall"

	"drover/internal/model/restart"
	"drover/internal/model/safety"
)

// unit is what a host's systemd has of the service. It has Restart=always.
type unit struct {
	// On the disk.
	enabled  bool // the service has been this host's, so that boots and people start it
	disarmed bool // by drover's drop-in
	pinned   bool // it starts only while there is a token

	// Until the host goes down.
	token     bool
	scheduled bool // a restart is, which passes both drop-ins
	refused   bool // a start was asked for in vain
	tree      *tree
}

// notice lets the manager see the end of its tree. It needs no worker, so every use of the unit begins with it.
func (u *unit) notice() {
	if t := u.tree; t != nil && !t.alive {
		u.tree, u.scheduled = nil, !u.disarmed && t.signal != int(syscall.SIGTERM)
	}
}

// free reports whether a start passes the drop-ins.
func (u *unit) free() bool { return u.enabled && !u.disarmed && (!u.pinned || u.token) }

// busy reports whether the unit is active or activating.
func (u *unit) busy() bool {
	u.notice()
	return u.tree != nil || u.scheduled
}

// unitPolicy is the unit's Restart=.
const unitPolicy = "always"

// status returns what systemd says of the unit.
func (u *unit) status() *restart.ManagerStatus {
	u.notice()
	return &restart.ManagerStatus{Policy: unitPolicy, Up: u.tree != nil, HasProcess: u.tree != nil, Starting: u.scheduled}
}

// disarmUnit is supervisor's Disarm, which also cancels a restart.
func (h *host) disarmUnit() {
	u := &h.unit
	if u.notice(); u.scheduled {
		h.w.cover.turn(restartCancelled)
	}
	u.disarmed, u.scheduled = true, false
}

// stop is systemctl stop.
func (u *unit) stop() {
	if u.notice(); u.tree != nil {
		u.tree.alive, u.tree.signal = false, int(syscall.SIGTERM)
	}
	u.tree, u.scheduled = nil, false
}

// startUnit is systemctl start, or the restart that is scheduled. It reports whether a tree has started.
func (h *host) startUnit() bool {
	u := &h.unit
	if u.notice(); u.tree != nil || !h.up || h.shutsDown {
		return false
	}
	if u.refused = !u.scheduled && !u.free(); u.refused {
		return false
	}
	if t := h.place.tree; t != nil && t.alive {
		h.w.check.breaks("systemd starts a second copy on %s", h.name)
	}
	h.w.say(h.name, "systemd starts a tree")
	u.scheduled, u.tree = false, h.newTree()
	h.w.check.instant()
	return true
}

// restartUnit lets RestartSec pass.
func (h *host) restartUnit() {
	if h.unit.notice(); !h.unit.scheduled || !h.startUnit() {
		return
	}
	h.w.cover.turn(unitRestarted)
	if !h.worker {
		h.w.cover.turn(restartedWithoutWorker)
	}
	if h.w.state.Workloads[name].Migration != "" {
		h.w.cover.turn(restartedInMove)
	}
}

// bootUnit starts the unit, before the worker has started.
func (h *host) bootUnit() {
	switch u := &h.unit; {
	case !u.enabled:
	case h.startUnit():
		h.w.cover.turn(bootStarted)
	case u.disarmed:
		h.w.cover.turn(bootDisarmed)
	default:
		h.w.cover.turn(bootPinned)
	}
}

// newTree starts a tree on the files that the host has.
func (h *host) newTree() *tree {
	w := h.w
	if !h.wrongly {
		if err := safety.StartsOnNewest(h.name, h.disk.version, w.newest); err != nil {
			w.check.breaks("%v", err)
		}
		h.writes()
	}
	return &tree{alive: true, filled: true}
}

// writes makes the host's files the newest.
func (h *host) writes() {
	h.w.versions++
	h.disk.version, h.w.newest = h.w.versions, h.w.versions
}
