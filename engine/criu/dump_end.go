package criu

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/conns"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/model/migration"
)

// This file has the three ways in which a dump ends: giveUp before the hold, and commit or abort during it.

// unlock removes drover's own network lock. Call it after CRIU has taken the sockets out of repair mode.
func (d *dump) unlock() error {
	if d.network == "" && !d.locksEach || d.open || d.quiet {
		return nil
	}
	return removeLocks(d.network, d.lock)
}

// undoTime is how long CRIU may take to roll back a failed or cancelled dump.
const undoTime = 5 * time.Second

// giveUp ends a dump that failed with cause, and leaves the tree running. It gives CRIU time to roll back, even if the
// caller's deadline has passed. Killing CRIU at the wrong moment would leave a process with the registers of CRIU's
// parasite code, and it would crash with SIGSEGV. If CRIU must be killed, release undoes everything else.
func (d *dump) giveUp(cause error) error {
	defer d.s.kill()
	shutDownPages(d.pages)
	if d.s.leave(undoTime) {
		if cause = errors.Join(cause, d.unlock()); d.handover.holds() {
			return errors.Join(cause, errs.Except(d.handover.thaw(), fs.ErrNotExist))
		}
		return cause
	}
	if d.tree.Cgroup != "" {
		_ = setFrozen(d.tree.Cgroup, true) // keep the tree from reading sockets in repair mode; release reports errors
	}
	d.s.kill()
	if err := d.release(); err != nil {
		d.engine.log.Error("a dump that failed could not be undone", "pid", d.tree.Pid, "error", err)
		return errs.New(errs.KindOf(cause), "%w; undoing it failed too: %s", cause, err.Error()).WithNext("look at the service: it may be frozen, or its connections may be blocked")
	}
	return cause
}

// shutDownPages shuts down the page socket, to unblock a CRIU that waits to send pages. pages may be nil.
func shutDownPages(pages *os.File) {
	if pages != nil {
		_ = unix.Shutdown(int(pages.Fd()), unix.SHUT_RDWR) // it may be closed at the other end
	}
}

// silence keeps the connections that were hidden from CRIU from telling their peers of the tree's end.
func (d *dump) silence() error {
	if err := conns.Silence(osfile.Path(d.s.images, "."), d.tree.Pid); err != nil {
		d.engine.log.Warn("connections that have moved may be closed from this host", "pid", d.tree.Pid, "error", err)
	}
	return nil
}

// commit waits for CRIU to apply the final state. The verdict is final: if CRIU dies meanwhile, drover applies it.
func (d *dump) commit(ctx context.Context) (engine.Stats, error) {
	defer d.handover.Close()
	d.tasks.applyFinal(map[migration.FinalState]unix.Signal{migration.Dead: unix.SIGKILL, migration.Stopped: unix.SIGSTOP}[d.final])
	stats := engine.Stats{}
	resp, err := d.s.result(ctx, true)
	if err == nil && d.kills {
		err = signalAll(engine.Tree{Pid: d.tree.Pid}, unix.SIGKILL, nil)
	}
	applied := err == nil && resp.GetSuccess()
	if applied {
		defer d.s.close() // the tree does not wait for CRIU's end
	} else {
		d.engine.log.Warn("CRIU did not apply the verdict; applying it without CRIU", "pid", d.tree.Pid, "final", d.final, "error", err)
		d.s.kill()
		if err := d.applyFinal(ctx); err != nil {
			return stats, errs.New(errs.Failed, "leave pid %d %s: %w", d.tree.Pid, d.final, err)
		}
	}
	if d.final == migration.Running {
		if err := d.unlock(); err != nil {
			return stats, errs.New(errs.Failed, "leave pid %d %s: %w", d.tree.Pid, d.final, err)
		}
	}
	if d.final == migration.Dead {
		d.handover.skip()
	}
	if d.tree.Cgroup != "" && (d.handover.holds() || !d.untouched()) { // thaw an empty cgroup too, or a process added later would freeze
		err := d.handover.thaw()
		if err != nil && (d.final != migration.Dead || isCgroup(d.tree.Cgroup)) { // else its creator, such as systemd, removed it with the tree
			return stats, errs.New(errs.Failed, "leave pid %d %s: %w", d.tree.Pid, d.final, err)
		}
	}
	// CRIU's own figure leaves out the handover, and is meaningless if it has run its page server.
	frozen := time.Since(d.frozen)
	if applied {
		stats = d.s.dumpStats()
	}
	if stats.Frozen = frozen; d.untouched() && !d.needsFreezer() {
		stats.Frozen += stats.Freezing
	}
	return stats, nil
}

// applyFinal applies the final state without CRIU. The tree's cgroup is still frozen when it is called.
func (d *dump) applyFinal(ctx context.Context) error {
	switch d.final {
	case migration.Dead:
		return d.engine.Kill(ctx, d.tree)
	case migration.Stopped: // the network stays locked and sockets in repair mode, as CRIU would leave them
		return signalAll(d.tree, unix.SIGSTOP, nil)
	default:
		return d.release()
	}
}

// abort rolls the dump back and resumes the tree.
func (d *dump) abort(ctx context.Context) error {
	if !d.s.ended() && d.untouched() {
		_ = d.handover.hold() // the tree is to run at any rate
	}
	if !d.s.ended() && d.s.answer(false) == nil {
		// CRIU reports a failure, as expected. Only a broken connection needs the cleanup below.
		if _, err := d.s.result(ctx, false); err == nil {
			go d.s.close() // nobody waits for CRIU's end
			if err := d.unlock(); err != nil {
				return err
			}
			if d.tree.Cgroup == "" {
				return d.handover.Close()
			}
			return d.handover.thaw()
		}
	}
	d.s.kill()
	return d.release()
}

// release undoes what CRIU left behind: repair mode, the network lock and the frozen cgroup.
func (d *dump) release() error {
	if d.lock == "" && d.network == "" && !d.open {
		d.engine.log.Error("CRIU's log does not name its nft lock table: if CRIU locked the tree's connections, they stay locked",
			"pid", d.tree.Pid, "log", filepath.Join(d.s.images.Name(), dumpLog), "next", "run nft list tables and delete the tables named "+lockPrefix+"… that no other dump uses")
	}
	return release(d.tree, d.lock, d.handover.thaw)
}
