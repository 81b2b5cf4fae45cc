package move

import (
	"context"
	"errors"
	"os"
	"path/filepath"
	"strings"
	"time"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/worker/capture"
	"drover/worker/driver"
	"drover/worker/hooks"
	"drover/worker/move/rules"
	"drover/worker/service"
)

// finalDump adds to the dump of a capture what only a move needs: the fence, the other members of its set, and the sending of
// CRIU's images. All of that is part of the pause.
type finalDump struct {
	src     *source
	precopy *precopy
	gate    *connectionGate
}

// run makes the final dump into the image directory. If it returns both a hold and an error, the tree is held but its image
// is incomplete.
func (d *finalDump) run(ctx context.Context) (engine.Hold, error) {
	dir, err := d.openImages()
	if err != nil {
		return nil, err
	}
	defer dir.Close()
	hold, err := d.src.capture.Dump(hooks.WithTrace(ctx, &d.src.trace), capture.Dump{
		Options: d.options(), FinalState: d.src.final, Images: dir, Lazy: d.precopy.isLazy(), Full: d.src.files.sink.fullDump(),
		BeforeFreeze: d.beforeFreeze, Frozen: d.frozen, WhileCopying: d.whileCopying,
	})
	if frozenAt := d.src.snapshot().FrozenAt; d.src.capture.WasFull() && !frozenAt.IsZero() {
		d.src.pause.spent("CRIU's dump of its memory", time.Since(frozenAt))
	}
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
	case !d.precopy.isLazy():
		stats.CRIUReason = "CRIU has also dumped the memory"
	case d.src.out.Features()&takesConnections == 0:
		stats.CRIUReason = "the two hosts cannot carry connections"
	}
	d.src.update(func(st *rules.Session) {
		st.Progress.CRIUTasks = stats.CRIUTasks
		st.Progress.CRIUReason = stats.CRIUReason
	})
}

// options returns the options of the final dump.
func (d *finalDump) options() engine.Options {
	o := d.src.tree.Options()
	o.External = driver.MergeExternal(o.External, d.src.capture.External())
	o.ResetConnections = d.src.req.Options.ResetConnections
	o.CarryConnections = d.src.out.Features()&takesConnections != 0
	o.CarryTasks = o.CarryConnections && !d.src.host.cfg.CRIUTasks
	o.InSet = !d.src.set.alone()
	o.SetEnds = d.src.set.ends()
	o.SetAddresses, o.SetPeers = d.src.set.addresses()
	return o
}

// beforeFreeze catches up with the running tree, waits until all members have, and then for this one's turn. It then diverts
// the tree's packets, so that the tree has read its last datagram when it is frozen.
func (d *finalDump) beforeFreeze(ctx context.Context) error {
	if d.precopy.isLazy() { // otherwise CRIU reads all memory anyway
		if err := d.precopy.catchUp(ctx); err != nil {
			return err
		}
	}
	if err := d.src.set.wait(ctx, allCaughtUp); err != nil {
		return err
	}
	if err := d.src.set.awaitClients(ctx); err != nil {
		return err
	}
	d.gate.divert(service.Diversion.All)
	return nil
}

// frozen starts the clock of the pause. Other members may write to a common volume until all are frozen, so the copying of
// such a tree's changes has to wait for them.
func (d *finalDump) frozen(ctx context.Context) error {
	d.src.setFrozen(time.Now())
	d.src.pause.startDeadline(d.src.limits.Longest())
	if d.src.set.sharesVolumes {
		return d.fenceAndAwaitOthers(ctx)
	}
	return nil
}

// whileCopying finds out whether this freeze will do, for all members.
func (d *finalDump) whileCopying(ctx context.Context) error {
	if !d.src.set.sharesVolumes {
		if err := d.fenceAndAwaitOthers(ctx); err != nil {
			return err
		}
	}
	if err := d.gate.checkStranded(d.precopy.isLazy()); err != nil {
		return err
	}
	return d.src.set.wait(ctx, allClear)
}

// fenceAndAwaitOthers fences the frozen tree, and waits until all members are frozen.
func (d *finalDump) fenceAndAwaitOthers(ctx context.Context) error {
	if err := d.src.tree.Fence(ctx); err != nil {
		return err
	}
	return d.src.set.waitFrozen(ctx, d.src.dumpDir())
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
		still = d.src.capture.StillSince()
	}
	if err := d.src.files.sendLast(ctx, still); err != nil {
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
	if !d.precopy.isLazy() {
		return nil
	}
	if err := d.src.capture.RestOfMemory(ctx, path); err != nil { // after the images, which the target needs to place shared memory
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
