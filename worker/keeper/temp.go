package keeper

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/linux/osfile"
)

// tempRoot matches, in CRIU's log, the directory in which it builds a tree's mounts (criu/mount.c).
var tempRoot = regexp.MustCompile(`/tmp/\.criu\.mntns\.[A-Za-z0-9]{6}`)

// sweepTemp removes the empty directory that an unfinished restore leaves in /tmp. The log distinguishes it from those
// of other restores. If CRIU has not logged it, sweepUnnamed is used.
func sweepTemp(images *os.File, log *slog.Logger) {
	dir := namedTemp(images)
	if dir == "" {
		sweepUnnamed("/tmp", "/proc", keepersPids, log)
		return
	}
	if err := unix.Rmdir(dir); err != nil && err != unix.ENOENT {
		log.Warn("cannot remove CRIU's temporary directory", "dir", dir, "error", err)
	}
}

// namedTemp returns the directory named in a restore's log, or "".
func namedTemp(images *os.File) string {
	var fd int
	err := osfile.Control(images, func(dir int) (err error) { // another abort of the same hold may close images
		fd, err = unix.Openat(dir, "restore.log", unix.O_RDONLY|unix.O_CLOEXEC, 0)
		return err
	})
	if err != nil {
		return "" // it failed before writing a log
	}
	f := os.NewFile(uintptr(fd), "restore.log")
	defer f.Close()
	const maxLog = 64 << 20
	b, err := io.ReadAll(io.LimitReader(f, maxLog))
	if err != nil {
		return ""
	}
	return string(tempRoot.Find(b))
}

// sweepUnnamed removes the directories that killed CRIUs left in tmp. If any CRIU is running, it leaves them to the
// next sweep. works lists the processes that could be a CRIU under another name.
func sweepUnnamed(tmp, proc string, works func() ([]int, error), log *slog.Logger) {
	left, _ := filepath.Glob(tmp + "/.criu.mntns.??????") // list first, to exclude those of a CRIU started later
	if len(left) == 0 || criuLives(proc) {
		return
	}
	if pids, err := works(); err != nil || othersAmong(proc, pids) {
		return
	}
	for _, dir := range left {
		if err := unix.Rmdir(dir); err != nil && err != unix.ENOENT && err != unix.ENOTDIR {
			log.Warn("cannot remove CRIU's temporary directory", "dir", dir, "error", err)
		}
	}
}

// criuLives reports whether a living process is named criu. That includes CRIU's children that are not yet restored.
func criuLives(proc string) bool {
	names, err := filepath.Glob(proc + "/[0-9]*/comm")
	if err != nil {
		return true
	}
	return slices.ContainsFunc(names, func(name string) bool {
		if b, err := os.ReadFile(name); err != nil || string(b) != "criu\n" {
			return false
		}
		_, err := os.Readlink(filepath.Join(filepath.Dir(name), "exe"))
		return !errors.Is(err, os.ErrNotExist) // a killed one keeps its name until it is reaped
	})
}

// othersAmong reports whether any of pids runs an executable other than drover, which would be CRIU.
func othersAmong(proc string, pids []int) bool {
	own, err := os.Stat(filepath.Join(proc, "self", "exe"))
	return err != nil || slices.ContainsFunc(pids, func(pid int) bool {
		runs, err := os.Stat(filepath.Join(proc, strconv.Itoa(pid), "exe"))
		return err == nil && !os.SameFile(own, runs) // an exited process has no exe
	})
}

// SweepTemp removes CRIU's temporary directory for a restore whose tree is dead, in case the keeper died with CRIU.
func SweepTemp(images string, log *slog.Logger) {
	d, err := os.Open(images)
	if err != nil {
		return // no images
	}
	defer d.Close()
	sweepTemp(d, log)
}

// sweptHold is a restore's hold that leaves nothing in /tmp when it is aborted.
type sweptHold struct {
	engine.Hold
	images *os.File // owned by the hold
	log    *slog.Logger
}

func (h *sweptHold) Commit(ctx context.Context) (engine.Stats, error) {
	stats, err := h.Hold.Commit(ctx)
	if err == nil { // a failed commit may still be aborted
		h.images.Close()
	}
	return stats, err
}

func (h *sweptHold) Abort(ctx context.Context) error {
	err := h.Hold.Abort(ctx)
	if err == nil {
		sweepTemp(h.images, h.log)
		h.images.Close()
	}
	return err
}

// swept wraps a restore's hold in a sweptHold. It duplicates images, which the caller still owns.
func swept(h engine.Hold, images *os.File, log *slog.Logger) (engine.Hold, error) {
	kept, err := osfile.Duplicate(images)
	if err != nil {
		return nil, err
	}
	return &sweptHold{Hold: h, images: kept, log: log}, nil
}
