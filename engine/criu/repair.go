package criu

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/inject"
	"drover/engine/sockopt"
	"drover/engine/taskstate"
	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/linux/sysv"
)

// CRIU restores some kernel state wrongly, without an error. A dump adds to the images what is needed to do better, and
// a restore repairs the tree while it is held. Locks and timers are also repaired from the images of earlier releases.

// amendImages adds to the images of a tree that is still frozen.
func amendImages(t engine.Tree, images string, s survey, o engine.Options) error {
	root := t.Pid
	all, err := image.ReadRepairs(images)
	if err != nil {
		return err
	}
	if slices.ContainsFunc(all.FIFOs, func(p image.FIFO) bool { return p.Flags&unix.O_DIRECT != 0 }) { // no restore could open it
		return errs.New(errs.Refused, "dump pid %d: %s: %w", root, packetPipe, engine.ErrMoment).WithNext("%s", untilClosed)
	}
	if s.fromMemory != 0 {
		return errs.New(errs.Refused, "dump pid %d: process %d runs its program from a memfd, which CRIU cannot restore: %w", root, s.fromMemory, engine.ErrMoment).
			WithNext("try again when that process has ended, or move it with --mode cold")
	}
	if cause := taskstate.RootsFile; s.rootsFile != "" {
		return errs.New(errs.Refused, "dump pid %d: a process %s%s: %w", root, cause.Detail, s.rootsFile, engine.ErrMoment).WithNext("%s", cause.Fix)
	}
	if err := checkWaitingUsers(t, all.Sockets, s); err != nil {
		return err
	}
	err = s.unread
	for i, socket := range all.Sockets {
		all.Sockets[i].Options, err = s.options[socket.Inode], errors.Join(err, s.failed[socket.Inode])
		if err := addExtras(root, &all.Sockets[i], s.extras[socket.Inode], o); err != nil {
			return err
		}
	}
	all.Timers = slices.DeleteFunc(all.Timers, func(t image.Timer) bool { return !needsRereading(t) })
	if err == nil && len(all.Timers)+len(all.FIFOs)+len(s.semaphores) > 0 {
		err = amendFiles(root, images, all, s)
	}
	if err != nil {
		return errs.New(errs.Failed, "dump pid %d: read the state of its open files: %w", root, err)
	}
	if err := savePeers(t, images, &all, &s, o); err != nil {
		return err
	}
	if err := cmp.Or(image.WriteRepairs(images, all), all.ForgetUnlinked(images), all.RenameUnix(images, s.renamed)); err != nil {
		return err
	}
	err = image.RepairEntries(images, proc.Path(root, "root"))
	if errors.Is(err, engine.ErrMoment) {
		return errs.New(errs.Refused, "dump pid %d: %w", root, err).WithNext("%s", untilClosed)
	}
	err = errors.Join(err, saveAddresses(root, images, all.Sockets), saveListeners(images, all.Sockets, s), saveSteered(images, all.Sockets))
	return errors.Join(err, saveCreators(root, images), saveTerminals(root, images), s.unsearched, saveList(images, databasesImage, s.databases))
}

func amendFiles(root int, images string, all image.Repairs, s survey) error {
	m, err := membersOf(root, images)
	if err != nil {
		return err
	}
	for i, t := range all.Timers {
		err = errors.Join(err, m.with(t.ID, func(fd int) error { return rereadTimer(fd, &all.Timers[i]) }))
	}
	for i, e := range all.Eventfds {
		all.Eventfds[i].Semaphore = inject.Supported && s.semaphores[m.files[e.ID]]
	}
	return errors.Join(err, markUnwritten(m, all.FIFOs))
}

// repairs are what a restored tree needs before it may run.
type repairs struct {
	image.Repairs
	locks     []image.Lock
	inFlight  map[uint64]int            // see image.Repairs.InFlight
	withheld  map[uint64][]image.Packet // see image.Repairs.WithholdQueues
	late      []image.Socket
	listeners []unixListener
	ofUsers   *userConnections
	creators  []sysv.Object
	databases []database
	images    string
	// terminal says that CRIU must mount in its older way. The newer one opens the master of a mounted terminal in a
	// mount that it removes again, and the tree could then never be dumped.
	terminal bool
}

// readRepairs prepares the images for the CRIU with that pid.
func readRepairs(criu int, images string) (r repairs, err error) {
	r.images, r.ofUsers = images, &userConnections{}
	if err := image.ReturnOriginals(images); err != nil { // an earlier restore may have been killed
		return r, err
	}
	if r.Repairs, err = image.ReadRepairs(images); err != nil {
		return r, err
	}
	if err := r.ForgetUnlinked(images); err != nil { // an earlier release may have written them
		return r, err
	}
	if r.late, err = chooseLate(criu, images, r.Sockets); err != nil {
		return r, err
	}
	if r.listeners, err = loadList[unixListener](images, listenersImage); err != nil {
		return r, err
	}
	if r.inFlight, err = r.InFlight(images); err != nil {
		return r, err
	}
	if err := r.ofUsers.read(images, r.Repairs); err != nil {
		return r, err
	}
	maps.DeleteFunc(r.inFlight, func(id uint64, _ int) bool { return r.ofUsers.has(id) })
	if r.withheld, err = r.WithholdQueues(images, r.inFlight); err != nil {
		return r, err
	}
	r.Timers = slices.DeleteFunc(r.Timers, func(t image.Timer) bool { return !restoredWrongly(t) })
	r.FIFOs = slices.DeleteFunc(r.FIFOs, func(p image.FIFO) bool { return !p.Unwritten })
	r.Sockets = slices.DeleteFunc(r.Sockets, func(s image.Socket) bool { return len(s.Options) == 0 })
	r.Eventfds = slices.DeleteFunc(r.Eventfds, func(e image.Eventfd) bool { return !e.Semaphore })
	if r.terminal, err = image.MountsTerminal(images); err != nil {
		return r, err
	}
	if r.creators, err = loadList[sysv.Object](images, creatorsImage); err != nil {
		return r, err
	}
	if r.databases, err = loadList[database](images, databasesImage); err != nil {
		return r, err
	}
	r.locks, err = image.Locks(images)
	return r, err
}

// apply repairs the tree, which CRIU has rebuilt and holds.
func (r repairs) apply(ctx context.Context, e *Engine, root int) error {
	if len(r.creators) > 0 && !sharesIPC(root) { // the images of another host do not decide about this one's objects
		if err := sysv.In(root, func() error { return sysv.Renew(r.creators) }); err != nil {
			return errs.New(errs.Failed, "restore: %w", err)
		}
	}
	if err := restoreTerminals(root, r.images); err != nil {
		return err
	}
	if err := renumberDatabases(ctx, root, r.images, r.databases); err != nil {
		return err
	}
	if len(r.locks) > 0 {
		if err := e.relock(ctx, pidsOf(root), r.locks); err != nil {
			return err
		}
	}
	if len(r.Timers)+len(r.FIFOs)+len(r.Sockets)+len(r.Eventfds)+len(r.inFlight)+len(r.late)+len(r.listeners)+len(r.ofUsers.all) == 0 {
		return nil
	}
	m, err := membersOf(root, r.images)
	for _, t := range r.Timers {
		err = errors.Join(err, m.with(t.ID, func(fd int) error { return rearm(fd, t) }))
	}
	for _, p := range r.FIFOs {
		err = errors.Join(err, m.with(p.ID, func(fd int) error { return finishFIFO(fd, p) }))
	}
	for _, s := range r.Eventfds {
		err = errors.Join(err, m.with(s.ID, func(fd int) error { return finishSemaphore(fd, s) }))
	}
	if err != nil {
		return errs.New(errs.Failed, "restore: set the state of its open files: %w", err)
	}
	if err := cmp.Or(r.ofUsers.finish(m), r.resend(m)); err != nil {
		return err
	}
	if err := cmp.Or(bindLate(m, r.late), listenAsUsers(m, r.listeners)); err != nil {
		return err
	}
	warned := false
	for _, s := range r.Sockets { // another kernel may lack an option, or a congestion control
		if err := m.with(s.ID, func(fd int) error { return sockopt.Set(fd, s.Options) }); err != nil && !warned {
			e.log.Warn("a socket has lost options that this kernel refuses", "error", err)
			warned = true
		}
	}
	return r.checkInFlight(m)
}

// checkInFlight fails if a unix socket has lost descriptors that were on their way. CRIU silently drops both queues of a
// connection if it has not yet opened a file that one of them carries (post_open_interconnected_master in criu/sk-unix.c).
func (r repairs) checkInFlight(m members) error {
	for id, want := range r.inFlight {
		d, isOpen := m.files[id]
		if isOpen && proc.FDInfo(m.pids[d.Pid], d.FD).Int("scm_fds") != want {
			return errs.New(errs.Refused, "restore: CRIU has dropped messages with open files that process %d had yet to read from descriptor %d", d.Pid, d.FD).
				WithNext("try again when the process has read them, or use another restore point")
		}
	}
	return nil
}
