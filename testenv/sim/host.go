package sim

import (
	"slices"
	"strconv"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/restart"
	workerapi "drover/worker/api"
	"drover/worker/move/rules"
)

// What a host remembers of the workload, as worker/service' record of it.
type presence string

const (
	running   presence = "running"
	migrating presence = "migrating"
	reserved  presence = "reserved"
	fenced    presence = "fenced"
	exited    presence = "exited"
	gone      presence = "gone" // only the epoch is remembered
)

// place is what is on a host of the workload: its record on the disk, its keeper, its tree.
type place struct {
	state  presence
	epoch  migration.Epoch
	id     migration.ID // whose it is
	role   migration.Role
	boot   int
	lost   bool // its tree has ended with the host
	tree   *tree
	keeper bool // lives
	mute   bool // but is stopped: a worker that starts cannot ask it
	hold   *hold
	coldPart

	// For the schedules of a service:
	restart     restart.State // see restartState
	handledBoot int           // the last boot in which restart.HostBooted was applied
	rests       bool          // for the checks: somebody has ended it on purpose, or its policy has
}

// tree is one copy: processes in a cgroup.
type tree struct {
	alive   bool
	frozen  bool // by its cgroup
	seized  bool // by CRIU, which dumps or holds a dump
	asleep  bool // rebuilt, waits for CRIU's last word; for ever, if CRIU dies
	stopped bool // by SIGSTOP, as its final state
	service bool // the host's service manager has started it
	fenced  bool
	filled  bool // all of its memory is in place
	filler  bool // somebody fills in the rest
	zeros   bool // it has run, or may, with pages missing
	stale   bool // another copy has changed its files since it was frozen
	decided bool // and somebody wants it to go on nevertheless
	signal  int  // that ended it
	code    *int // with which it ended, nil if nobody saw it
}

func (t *tree) runs() bool {
	return t.alive && !t.frozen && !t.seized && !t.asleep && !t.stopped
}

// crashed says whether the tree is known to have ended with a failure.
func (t *tree) crashed() bool {
	return t != nil && !t.alive && (t.signal != 0 || t.code != nil && *t.code != 0)
}

// whole says whether the place's copy can run with all that it had. One that waits for a CRIU that has died never will.
func (p *place) whole() bool {
	t := p.tree
	return t != nil && t.alive && !t.zeros && (t.filled || t.filler) && (!t.asleep || p.hold != nil && p.hold.criu)
}

// hold is what a keeper keeps for whoever ends it.
type hold struct {
	restore bool
	criu    bool // lives
	decided migration.Verdict
}

// host is a machine, with a worker.
type host struct {
	w      *world
	index  int
	name   string
	up     bool
	boot   int
	lazy   bool // trees are rebuilt before their memory is in place
	skew   time.Duration
	place  place
	disk   disk
	armed  bool // its service manager starts the workload's program when that ends, and when the host boots
	masked bool // an operator keeps it from that

	// In the schedules of a service, these replace armed and masked.
	unit        unit
	follower    follower
	shutsDown   bool
	declaredOff bool // somebody has done so, rightly or not

	struck bool // something was taken from its copy since the last move began
	fell   bool // it has gone down since then

	store   store  // of restore points
	guard   *guard // takes them, nil if none does
	cut     bool   // the coordinators cannot reach it
	apart   bool   // nor can other hosts
	burnt   bool   // it will not come back
	wrongly bool   // somebody has said that it is off, and its tree lives; not heard of since
	line    int    // of that tree

	journal journalFile

	worker      bool
	ready       bool // it has taken up its sessions
	lives       int  // of the worker
	sessions    []*session
	pasts       []*rules.Past   // to be taken up
	newestEpoch migration.Epoch // that its worker has been told
	most        migration.Epoch // that its place has had
}

func (h *host) clock() time.Time { return begin.Add(h.w.now + h.skew) }

// workerDies ends the worker; what the keeper and the kernel have stays.
func (h *host) workerDies() {
	if !h.worker {
		return
	}
	for _, s := range h.sessions {
		if s.act != nil { // who waits for it hears that the connection has broken
			h.w.net.answer(s.act.answer, nil, errs.New(errs.Unavailable, "host %s has gone away", h.name))
		}
	}
	h.worker, h.ready, h.sessions, h.pasts, h.journal.full, h.guard = false, false, nil, nil, false, nil
	h.lives++
	if r := h.journal.late; r != nil {
		switch h.w.draw(3) {
		case 0:
			h.journal.flush()
		case 1:
			h.journal.late = nil
			h.journal.tear(*r)
		default:
			h.journal.late = nil
		}
	}
}

// goesDown takes the host and all that lives on it.
func (h *host) goesDown() {
	h.workerDies()
	h.w.check.excuseLoss(h)
	h.up = false
	h.place.tree, h.place.keeper, h.place.mute, h.place.hold = nil, false, false, nil
	h.disk.cut()
	for i := len(h.w.net.queue) - 1; i >= 0 && h.w.services; i-- { // their connections break
		if m := h.w.net.queue[i]; m.kind == order && m.to == h && !m.start.withdraws {
			h.w.net.drop(i)
		}
	}
	h.shutsDown, h.unit = false, unit{enabled: h.unit.enabled, disarmed: h.unit.disarmed, pinned: h.unit.pinned}
}

// workerStarts starts the worker again, on a host that is up, or comes up.
func (h *host) workerStarts() {
	if h.worker || h.burnt {
		return
	}
	h.store.restarts()
	if !h.up {
		h.up = true
		h.boot++
		h.bootUnit()
	}
	h.worker = true
	h.lives++
	h.w.say(h.name, "the worker starts, boot %d", h.boot)
	h.newestEpoch = 0
	records, err := h.journal.load()
	if err == nil {
		h.pasts, err = rules.Replay(records)
	}
	if err != nil {
		h.w.check.breaks("the journal of %s cannot be read: %v", h.name, err)
		return
	}
	h.reconcile()
	h.takeUpNext()
}

// reconcile is what a starting worker does about the workload, as in worker/service.
func (h *host) reconcile() {
	p := &h.place
	mayHaveRun := func(past *rules.Past) bool { return past.Req.Migration == p.id && past.MayHaveRun() }
	if p.state == reserved && p.boot != h.boot && slices.ContainsFunc(h.pasts, mayHaveRun) {
		p.state, p.epoch = running, p.epoch+1
	}
	if h.w.services {
		h.follower.reconcileService()
	}
	switch {
	case p.state == gone || p.state == "" || p.state == exited:
	case p.boot != h.boot && p.state == reserved:
		h.vacate(p.epoch)
	case p.boot != h.boot:
		p.state, p.lost = exited, true // its migration may yet ask for its files to go
	default:
		p.keeper = true // still there, or again
		h.bury()
	}
}

// takeUpNext takes up the next of the journal's sessions. One whose keeper does not answer keeps no other waiting.
func (h *host) takeUpNext() {
	if len(h.pasts) == 0 {
		h.ready = true
		return
	}
	p := h.pasts[0]
	h.pasts = h.pasts[1:]
	s := &session{Session: rules.New(p.Req), h: h, req: p.Req, heard: -100}
	h.newestEpoch = max(h.newestEpoch, p.Req.Epoch, p.Ruling.Epoch)
	h.sessions = append(h.sessions, s)
	if h.finds(p) && h.place.mute {
		h.w.hitHost(keeperMute, h)
		h.w.say(h.name, "cannot take up %s: its keeper does not answer", p.Req.Migration)
		s.waits = p
		h.takeUpNext()
		return
	}
	h.takeUp(s, p)
	s.act.after = h.takeUpNext
}

// finds says whether there is anything here that the session of a past is to be taken up with.
func (h *host) finds(p *rules.Past) bool {
	return h.place.id == p.Req.Migration && h.place.role == p.Req.Role && p.Over() == "" && h.place.boot == h.boot
}

// takeUp takes up a session of which it can be said what is here.
func (h *host) takeUp(s *session, p *rules.Past) {
	var found rules.Found
	if h.finds(p) {
		h.place.keeper = true // who asks it starts it, if need be
		found.Tree = true
		if k := h.place.hold; k != nil && k.restore == (p.Req.Role == migration.Target) {
			found.Hold, s.hold = true, k
		}
	}
	up := rules.TakeUp(p, found)
	s.Session = up.Session
	if t := h.place.tree; found.Tree && s.Role == migration.Target && t != nil && !t.filled && t.alive {
		s.Filling = fillingNow
	}
	if !found.Tree && p.MayHaveRun() && h.mine(s) {
		s.Files = h.disk.state()
	}
	if s.Role == migration.Source && s.Holds && s.FrozenAt.IsZero() {
		s.Frozen(h.clock())
	}
	s.ruling = rules.Ruling{}
	s.act = &task{s: s, what: takingUp, prog: up.Program, first: up.Program, all: s.Role == migration.Target || !found.Tree}
	s.act.then = func() {
		if p.Over() == "" && p.Ruling.Verdict != migration.Undecided && !s.Ruled {
			h.decide(s, nil, p.Ruling.Verdict, p.Ruling.Epoch)
		}
	}
	h.w.say(h.name, "takes up %s as %s: hold %v %s", s.Migration, s.Role, found.Hold, up.Why)
}

// tookUp goes on after a session has been taken up.
func (h *host) tookUp(t *task) {
	if t.err != nil {
		if t.failed != rules.DropImages {
			t.s.again = t.first
		}
		t.s.Done(rules.TellFailed, t.s.ruling.Verdict)
		h.w.net.tell(t.s)
	}
	t.s.opened, t.s.waits = true, nil
	t.then()
	if t.after != nil {
		t.after()
	}
}

// takeUpAgain takes up sessions whose keepers did not answer, and tries again what has failed when one was taken up, as
// worker/move's untilOver.
func (h *host) takeUpAgain() {
	if !h.serves() {
		return
	}
	for _, s := range h.sessions {
		if s.waits != nil && s.act == nil {
			if h.place.mute = h.place.mute && h.w.draw(3) != 0; !h.place.mute {
				h.takeUp(s, s.waits)
			}
		}
		if s.again == nil || s.act != nil {
			continue
		}
		if p := s.Again(s.again); len(p) > 0 {
			s.act = &task{s: s, what: takingUpAgain, prog: p}
		} else {
			s.again = nil
		}
	}
}

// findUnknown is worker/move's: it gives a session to what is acquired by a migration, or reserved for it,
// that has none here, because its opening could not be undone.
func (h *host) findUnknown() {
	p := &h.place
	if !h.serves() || p.state != migrating && p.state != reserved || h.session(p.id) != nil {
		return
	}
	u := rules.Unknown{Req: workerapi.OpenRequest{Migration: p.id, Role: p.role, Epoch: p.epoch, Spec: spec()}}
	if p.cold {
		u.Req.Options.Mode = migration.Cold
	}
	here := workerapi.Peer{Host: h.name, Address: h.name + ":1"}
	switch t := p.tree; p.role {
	case migration.Target:
		if u.Req.Target = here; t != nil && t.alive && !p.cold {
			u.Held = &rules.Held{Pid: 1}
		}
	default:
		if u.Req.Source = here; t != nil && t.frozen {
			u.Frozen = &rules.Frozen{At: h.clock()}
		}
	}
	r, err := u.Record()
	if err == nil {
		err = h.journal.write(r)
	}
	if err != nil {
		return
	}
	h.w.say(h.name, "finds a part of %s that the journal does not know", p.id)
	s := &session{Session: rules.New(u.Req), h: h, req: u.Req, heard: -100}
	h.sessions = append(h.sessions, s)
	h.takeUp(s, &rules.Past{Req: u.Req, Frozen: u.Frozen, Held: u.Held})
}

// heartbeat tells the leader of the host's boot, its sessions and its workload's end.
func (w *world) heartbeat(h *host) {
	if !h.heeds() || w.lead.gone {
		return
	}
	l := w.lead
	l.boots[h.index] = strconv.Itoa(h.boot)
	superseded := w.protected && l.hear(h)
	moves := h.place.state == migrating // such a tree is left alone until its session has ended; a later reply is about it
	if w.news(h); w.services {
		w.hearService(h)
	}
	w.endOrphans(h)
	w.settleStart(h)
	if w.protected && !w.chance(w.inject.perOp) && !moves {
		h.replied(superseded)
	}
}

// stamp returns a time that no other end has.
func (h *host) stamp() time.Time {
	h.w.ids++
	return h.clock().Add(time.Duration(h.w.ids))
}

// survives lets the worker die between two steps.
func (h *host) survives(what string) bool {
	if !h.w.chance(4 * h.w.inject.perOp) {
		return true
	}
	h.w.cover.turn(diedHalfway)
	h.w.say(h.name, "the worker dies before it %s", what)
	h.workerDies()
	return false
}
