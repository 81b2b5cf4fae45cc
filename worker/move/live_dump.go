package move

import (
	"context"
	"errors"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/worker/files/mirror"
	"drover/worker/hooks"
	"drover/worker/move/rules"
	"drover/worker/service"
)

// pagesBuffer is how many bytes CRIU may write ahead of the stream, so that they do not wait for each other on every
// run of pages.
const pagesBuffer = 4 << 20

// finalDump has CRIU freeze and dump the tree, and sends the result. All of that is part of the pause, so it sends the
// last changes while CRIU is still working.
type finalDump struct {
	src     *source
	memory  *memorySender
	gate    *connectionGate
	catchUp func(context.Context) error // makes the last rounds, just before the freeze

	early       *early      // sends while CRIU dumps; nil before the freeze
	lastPass    mirror.When // the kind of file pass to make after the dump
	setFrozenAt time.Time   // when the last member of the set was frozen
}

// run makes the final dump into the image directory. Unless the dump is lazy, CRIU's pages go straight into the
// stream. If it returns both a hold and an error, the tree is held but its image is incomplete.
func (d *finalDump) run(ctx context.Context) (engine.Hold, error) {
	hold, err := d.dump(ctx)
	if err == nil {
		d.reportTasks(hold.Stats())
	}
	return hold, err
}

// reportTasks notes how many tasks CRIU has dumped, and why.
func (d *finalDump) reportTasks(stats engine.Stats) {
	switch cfg := d.src.host.cfg; {
	case stats.CRIUTasks == 0:
		return
	case cfg.CRIUTasks:
		stats.CRIUReason = "the source has move_tasks: criu"
	case cfg.CRIUConnections:
		stats.CRIUReason = "the source has move_connections: criu"
	case !d.memory.lazy():
		stats.CRIUReason = "CRIU has also dumped the memory"
	case d.src.out.Features()&takesConnections == 0:
		stats.CRIUReason = "the two hosts cannot carry connections"
	}
	d.src.update(func(st *rules.Session) {
		st.Progress.CRIUTasks, st.Progress.CRIUReason = stats.CRIUTasks, stats.CRIUReason
	})
}

func (d *finalDump) dump(ctx context.Context) (engine.Hold, error) {
	dir, err := d.openImages()
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	if d.memory.lazy() {
		hold, err := d.dumpLazy(ctx, dir)
		if !errors.Is(err, engine.ErrNotLazy) {
			return hold, err
		}
		d.src.log.Warn("lazy dump refused; falling back to a full CRIU dump", "reason", err)
		d.memory.lazyRefused = true
	}
	if err := d.awaitTurn(ctx); err != nil {
		return nil, err
	}
	begun := time.Now()
	defer func() { d.src.pause.spent("CRIU's dump of its memory", time.Since(begun)) }()
	ours, theirs, err := socketPair()
	if err != nil {
		return nil, err
	}
	defer theirs.Close()
	ctx, cancel := context.WithCancelCause(ctx)
	defer cancel(nil)
	served := make(chan error, 1)
	go func() {
		defer ours.Close()
		err := d.src.out.takeImage(ours)
		if err != nil {
			cancel(err) // CRIU would block writing pages that nobody reads
		}
		served <- err
	}()
	hold, err := d.src.tree.Engine().Dump(hooks.WithTrace(ctx, &d.src.trace), engine.DumpRequest{
		Tree: d.src.tree.Tree(), Options: d.options(), FinalState: d.src.final,
		Images: dir, Pages: theirs,
		AtFreeze: func(frozen context.Context) error { return d.atFreeze(ctx, frozen) },
	})
	if err != nil {
		cancel(err)
		ours.Close()
		d.src.out.cut() // do not wait for the stream to drain
		return nil, cause(err, <-served)
	}
	theirs.Close()
	if err := <-served; err != nil {
		back, undo := context.WithTimeout(context.WithoutCancel(ctx), actTimeout)
		defer undo()
		if stuck := hold.Abort(back); stuck != nil {
			return hold, errors.Join(err, stuck)
		}
		return nil, err
	}
	return hold, nil
}

// dumpLazy makes the final dump without memory. memorySender later reads that from the frozen tree.
func (d *finalDump) dumpLazy(ctx context.Context, dir *os.File) (engine.Hold, error) {
	return d.src.tree.Engine().Dump(hooks.WithTrace(ctx, &d.src.trace), engine.DumpRequest{
		Tree: d.src.tree.Tree(), Options: d.options(), FinalState: d.src.final, Images: dir, Lazy: true, LazyShared: true,
		BeforeFreeze: d.beforeFreeze,
		AtFreeze:     func(frozen context.Context) error { return d.atFreeze(ctx, frozen) },
	})
}

// options returns the options of the final dump.
func (d *finalDump) options() engine.Options {
	o := d.src.tree.Options()
	o.ResetConnections = d.src.req.Options.ResetConnections
	o.CarryConnections = d.src.out.Features()&takesConnections != 0
	o.CarryTasks = o.CarryConnections && !d.src.host.cfg.CRIUTasks
	o.InSet, o.SetEnds = !d.src.set.alone(), d.src.set.ends()
	o.SetAddresses, o.SetPeers = d.src.set.addresses()
	return o
}

// beforeFreeze catches up with the running tree, and waits until the other members have.
func (d *finalDump) beforeFreeze(ctx context.Context) error {
	if err := d.catchUp(ctx); err != nil {
		return err
	}
	return d.awaitTurn(ctx)
}

// awaitTurn waits until all members are ready to freeze, and then for this one's turn. It then diverts the tree's
// packets, so that the tree has read its last datagram when it is frozen.
func (d *finalDump) awaitTurn(ctx context.Context) error {
	if err := d.src.set.wait(ctx, allCaughtUp); err != nil {
		return err
	}
	if err := d.src.set.awaitClients(ctx); err != nil {
		return err
	}
	d.gate.divert(service.Diversion.All)
	return nil
}

// atFreeze fences the tree as soon as it is frozen, and sends its changes while CRIU writes the images. frozen is
// cancelled if the dump fails. atFreeze must then return at once, because the tree is running but stays fenced until it
// does. Sending continues under ctx.
func (d *finalDump) atFreeze(ctx, frozen context.Context) error {
	d.src.setFrozen(time.Now())
	d.src.pause.startDeadline(d.src.limits.Longest())
	d.lastPass = mirror.Still
	if err := d.src.files.sameTmpfs(); err != nil {
		return err
	}
	if d.memory.lazy() && !d.src.set.sharesVolumes {
		d.early = d.sendEarly(ctx)
	}
	if err := d.src.tree.Fence(frozen); err != nil {
		return err
	}
	if err := d.src.set.waitFrozen(frozen, d.src.dumpDir()); err != nil {
		return err
	}
	if d.setFrozenAt = time.Now(); d.memory.lazy() && d.src.set.sharesVolumes { // other members could write its files until now
		d.early = d.sendEarly(ctx)
	}
	if err := d.gate.checkStranded(d.memory.lazy()); err != nil {
		return err
	}
	if err := d.src.set.wait(frozen, allClear); err != nil {
		return err
	}
	return d.early.wait(frozen)
}

// cause returns a failed dump's error, led by the stream's error if the stream failed first.
func cause(dump, stream error) error {
	if stream == nil || errors.Is(stream, os.ErrClosed) || errors.Is(stream, io.ErrUnexpectedEOF) || errors.Is(stream, context.Canceled) {
		return dump
	}
	return errors.Join(stream, dump)
}

func (d *finalDump) openImages() (*os.File, error) {
	path := d.src.dumpDir()
	if err := os.RemoveAll(path); err != nil {
		return nil, errs.New(errs.Failed, "empty image directory: %w", err)
	}
	if err := os.MkdirAll(path, 0o700); err != nil {
		return nil, errs.New(errs.Failed, "make image directory: %w", err)
	}
	dir, err := os.Open(path)
	if err != nil {
		return nil, errs.New(errs.Failed, "open image directory: %w", err)
	}
	return dir, nil
}

// sendRest sends what remains after the dump: the last file changes, CRIU's images and, after a lazy dump, the memory.
func (d *finalDump) sendRest(ctx context.Context) error {
	if err := d.src.set.waitDumped(ctx); err != nil {
		return err
	}
	still := d.src.snapshot().FrozenAt
	if d.src.set.sharesVolumes {
		still = d.setFrozenAt
	}
	if err := d.src.files.sendLast(ctx, d.lastPass, still); err != nil {
		return err
	}
	path := d.src.dumpDir()
	entries, err := os.ReadDir(path)
	if err != nil {
		return errs.New(errs.Failed, "read images: %w", err)
	}
	for _, e := range entries {
		if !travels(e.Name()) {
			continue
		}
		f, err := osfile.OpenPlain(filepath.Join(path, e.Name()), os.O_RDONLY, 0)
		if err != nil {
			return errs.New(errs.Failed, "read image: %w", err)
		}
		err = d.src.out.imageFile(f)
		f.Close()
		if err != nil {
			return errs.Wrap(err, "send image %s", e.Name())
		}
	}
	if !d.memory.lazy() {
		return nil
	}
	if err := d.memory.sendRest(ctx, path); err != nil { // after the images, which the target needs to place shared memory
		return err
	}
	carried, err := image.ReadCarried(path)
	threads, processes, unread := image.CountClones(path)
	d.src.update(func(st *rules.Session) {
		st.Progress.Carried, st.Progress.CarriedThreads, st.Progress.CarriedProcesses = carried.Count(), threads, processes
	})
	return errs.WrapAs(errs.Failed, errors.Join(err, unread), "read images")
}

// travels reports whether a file of the dump is sent as a file. Logs and statistics are not sent, and pages are sent as
// spaces.
func travels(name string) bool {
	pages := strings.HasPrefix(name, "pagemap-") || strings.HasPrefix(name, "pages-")
	return filepath.Ext(name) == ".img" && !pages
}

// socketPair returns two connected stream sockets, one for this process and one for CRIU.
func socketPair() (ours, theirs *os.File, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, nil, errs.New(errs.Failed, "make a socket for the pages: %w", err)
	}
	for _, fd := range fds { // a smaller buffer than asked for only costs time
		_ = unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_SNDBUFFORCE, pagesBuffer)
	}
	if err := unix.SetNonblock(fds[0], true); err != nil { // so that closing it ends a read
		unix.Close(fds[0])
		unix.Close(fds[1])
		return nil, nil, errs.New(errs.Failed, "make a socket for the pages: %w", err)
	}
	return os.NewFile(uintptr(fds[0]), "pages"), os.NewFile(uintptr(fds[1]), "criu-pages"), nil
}
