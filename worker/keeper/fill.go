package keeper

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"sync"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/filler"
	"drover/internal/errs"
	"drover/internal/wait"
	"drover/worker/host/pace"
	"drover/worker/tree/cgroup"
)

// The filler, `drover keeper fill`, is a separate process that puts one tree's memory in place (filler.Filler). Once it
// has confirmed that it has every page, it runs to the end even if the worker and the keeper die. If the filler dies
// early, the engine in the keeper kills the tree. Its progress is stored in the keeper's directory.

// The descriptors that a filler is given.
const (
	fillReadyFD = 3 + iota // pipe for reporting readiness or an error
	fillLeashFD            // pipe; EOF dismisses a filler whose restore has not started
	fillPagesFD            // the memory: filler.Files
	fillIndexFD
	fillSpilledFD // only if the store spills to disk
	fillSealsFD
)

// Filling is a filler's progress.
type Filling struct {
	Done uint64 `json:"done"` // bytes in place
	All  uint64 `json:"all"`  // total bytes; 0 until the restore is held
	Over bool   `json:"over"` // every page is in place
	// Took is the total duration, set once Over.
	Took time.Duration `json:"took_ns,omitempty"`
	// Beats rises every BeatEvery, except while a running tree lacks pages and the filler is stuck. 0 means unknown.
	Beats uint64 `json:"-"`
	// Runnable says that a thread of the filler runs or waits for a CPU, and CPU is the time that the filler has used. See
	// Filling.
	Runnable bool          `json:"-"`
	CPU      time.Duration `json:"-"`
}

// fillingRecord is what a filler stores in the keeper's directory. It has the filler's error, because a rollback removes
// the log.
type fillingRecord struct {
	Filling
	Error     string `json:"error,omitempty"`
	Abandoned bool   `json:"abandoned,omitempty"` // Error is engine.ErrAbandoned
}

// ReadFilling returns the latest progress of dir's filler. It fails with errs.Failed if the filler has failed or exited
// early, and with errs.NotFound if there never was one.
func ReadFilling(dir Dir) (Filling, error) {
	lock, err := os.Open(dir.fillLock())
	if errors.Is(err, os.ErrNotExist) {
		return Filling{}, errs.New(errs.NotFound, "there is no filler for %s", dir)
	}
	if err != nil {
		return Filling{}, errs.New(errs.Unavailable, "look for the filler: %w", err)
	}
	defer lock.Close()
	ended := unix.Flock(int(lock.Fd()), unix.LOCK_SH|unix.LOCK_NB) == nil // check first, so its last write is seen
	var stored fillingRecord
	err = readJSON(dir.filling(), &stored)
	f := stored.Filling
	if err != nil && !errors.Is(err, os.ErrNotExist) {
		return f, errs.New(errs.Unavailable, "read the filler's progress: %w", err)
	}
	p := readPulse(lock)
	if f.Beats = p.beats; !ended && overdue(lock) {
		f.Runnable, f.CPU = activity(p.pid)
	}
	switch {
	case stored.Abandoned:
		return f, errs.New(errs.Failed, "the filler failed after %d of %d MiB: the engine %w", f.Done>>20, f.All>>20, engine.ErrAbandoned)
	case stored.Error != "":
		return f, errs.New(errs.Failed, "the filler failed after %d of %d MiB: %s", f.Done>>20, f.All>>20, stored.Error)
	case ended && !f.Over:
		return f, errs.New(errs.Failed, "the filler exited after %d of %d MiB without an error: it was killed, or has crashed", f.Done>>20, f.All>>20)
	}
	return f, nil
}

// StartFiller starts a filler for a restore from images into the cgroup group, and returns once it listens. The caller
// still owns memory, which is read when the restore starts. eager sets filler.Config.Eager. binary is drover's
// executable, "" for the running one. Call letGo once: it ends the filler unless the restore has started.
func StartFiller(ctx context.Context, dir Dir, images, group string, memory filler.Files, eager bool, binary string) (letGo func(), err error) {
	into, err := keepersGroup()
	if err != nil {
		return nil, err
	}
	defer into.Close()
	logFile, err := os.OpenFile(dir.Log(), os.O_CREATE|os.O_WRONLY|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	defer logFile.Close()
	ready, readyWrite, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer ready.Close()
	defer readyWrite.Close()
	held, leash, err := os.Pipe()
	if err != nil {
		return nil, err
	}
	defer held.Close()
	binary = cmp.Or(binary, "/proc/self/exe")
	cmd := exec.Command(binary, "keeper", "fill", strconv.FormatBool(eager), strconv.FormatBool(memory.Spilled != nil), string(dir), images, group)
	cmd.Args[0] = "drover"
	cmd.Env = []string{}
	cmd.Dir = "/"
	cmd.Stderr = logFile
	cmd.ExtraFiles = []*os.File{readyWrite, held, memory.Pages, memory.Index}
	if memory.Spilled != nil {
		cmd.ExtraFiles = append(cmd.ExtraFiles, memory.Spilled, memory.Seals)
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true, UseCgroupFD: true, CgroupFD: int(into.Fd())}
	if err := pace.Normally(cmd.Start); err != nil {
		leash.Close()
		return nil, errs.New(errs.Failed, "start the filler: %w", err)
	}
	go func() { _ = cmd.Wait() }() // the result is in the directory
	readyWrite.Close()
	said, err := awaitReady(ctx, ready)
	if err == nil {
		err = said.err()
	}
	if err != nil {
		leash.Close()
		_ = cmd.Process.Kill()
		return nil, errs.New(errs.KindOf(err), "start the filler: %w", err)
	}
	return func() { leash.Close() }, nil
}

// fill is the filler's main function.
func fill(eager, spilled bool, dir Dir, images, group string) int {
	last := fillIndexFD
	if spilled {
		last = fillSealsFD
	}
	for fd := fillReadyFD; fd <= last; fd++ {
		unix.CloseOnExec(fd)
	}
	ready, leash := os.NewFile(fillReadyFD, "ready"), os.NewFile(fillLeashFD, "leash")
	memory := filler.Files{Pages: os.NewFile(fillPagesFD, "pages"), Index: os.NewFile(fillIndexFD, "index")}
	if spilled {
		memory.Spilled, memory.Seals = os.NewFile(fillSpilledFD, "spilled"), os.NewFile(fillSealsFD, "seals")
	}
	log := slog.New(slog.NewTextHandler(os.Stderr, nil)).With("fill", images)
	f, note, err := beginFilling(dir, filler.Config{
		Memory: func() (filler.Memory, error) { return filler.OpenMemory(memory) },
		Kill:   func() error { return killTree(group, log) },
		Eager:  eager,
		Scarce: scarce,
	}, images)
	_ = json.NewEncoder(ready).Encode(orNone(toWire(err))) // a worker that misses this closes the pipe at fillLeashFD
	ready.Close()
	if err != nil {
		return errs.KindOf(err).ExitCode()
	}
	go func() {
		_, _ = leash.Read(make([]byte, 1))
		f.Dismiss()
	}()
	go note.beat(f)
	stats, err := f.Fill(context.Background(), note.progress)
	f.Close()
	for err == nil {
		failed := note.over(stats.Bytes, stats.Took)
		if failed == nil {
			break
		}
		if note.gone() {
			log.Info("the keeper's directory is gone; completion is not recorded")
			break
		}
		log.Error("cannot record that filling is complete", "error", failed) // the source stays held meanwhile
		wait.For(noteAgain)
	}
	if err != nil {
		log.Warn("memory not filled in", "error", err)
		return errs.KindOf(err).ExitCode()
	}
	log.Info("memory filled in", "bytes", stats.Bytes, "zeros", stats.Zeros, "faults", stats.Faults, "took", stats.Took)
	return 0
}

func beginFilling(dir Dir, c filler.Config, images string) (*filler.Filler, *fillingNote, error) {
	lock, err := os.OpenFile(dir.fillLock(), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return nil, nil, err
	}
	if err := unix.Flock(int(lock.Fd()), unix.LOCK_EX|unix.LOCK_NB); err != nil {
		return nil, nil, errs.New(errs.Conflict, "a filler is already running there")
	}
	d, err := os.OpenFile(string(dir), unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, nil, err
	}
	// Use the descriptor: the path may later belong to a new copy of the workload, with its own filler.
	n := &fillingNote{dir: d, lock: lock}
	if err := writePulse(lock, pulse{pid: os.Getpid(), beats: 1}); err != nil {
		return nil, nil, err
	}
	if err := n.write(Filling{}); err != nil {
		return nil, nil, err
	}
	c.Failed = n.failed
	f, err := filler.Listen(images, c)
	return f, n, err
}

// noteAgain is the pause between attempts to record completion.
const noteAgain = 100 * time.Millisecond

// noteEvery is the interval between progress updates.
const noteEvery = 50 * time.Millisecond

// fillingNote writes the filler's progress to the keeper's directory.
type fillingNote struct {
	dir  *os.File
	lock *os.File // held until this process exits

	mu     sync.Mutex
	last   time.Time
	stored fillingRecord
}

func (n *fillingNote) progress(done, all uint64) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if now := time.Now(); now.Sub(n.last) > noteEvery {
		n.last = now
		_ = n.write(Filling{Done: done, All: all}) // only the final write matters
	}
}

func (n *fillingNote) over(all uint64, took time.Duration) error {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.write(Filling{Done: all, All: all, Over: true, Took: took})
}

// failed records why the memory cannot be filled.
func (n *fillingNote) failed(why error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.stored.Error = why.Error()
	n.stored.Abandoned = errors.Is(why, engine.ErrAbandoned)
	_ = n.write(n.stored.Filling) // its exit shows the failure too
}

func (n *fillingNote) write(f Filling) error {
	n.stored.Filling = f
	return writeJSON(through(n.dir, filepath.Base(Dir("").filling())), n.stored)
}

// gone reports whether the directory has been removed.
func (n *fillingNote) gone() bool {
	var st unix.Stat_t
	return unix.Fstat(int(n.dir.Fd()), &st) != nil || st.Nlink == 0
}

// awaitReady waits for a new process to report. It returns the process's start-up error, or nil if it is ready.
func awaitReady(ctx context.Context, ready *os.File) (*wireError, error) {
	_ = ready.SetReadDeadline(time.Now().Add(readyTime))
	stop := context.AfterFunc(ctx, func() { _ = ready.SetReadDeadline(time.Unix(1, 0)) })
	defer stop()
	var said wireError
	if err := json.NewDecoder(io.LimitReader(ready, maxPacket)).Decode(&said); err != nil {
		return nil, errors.Join(err, ctx.Err())
	}
	if said.Msg == "" {
		return nil, nil //nolint:nilnil // it is ready
	}
	return &said, nil
}

func orNone(w *wireError) wireError {
	if w == nil {
		return wireError{}
	}
	return *w
}

// killTime bounds one attempt to kill a tree whose memory cannot be filled in.
const killTime = 10 * time.Second

func killTree(group string, log *slog.Logger) error {
	ctx, cancel := context.WithTimeout(context.Background(), killTime)
	defer cancel()
	err := cgroup.Group(group).Kill(ctx)
	log.Error("killing the tree: its memory cannot be filled in", "cgroup", group, "error", err)
	return err
}
