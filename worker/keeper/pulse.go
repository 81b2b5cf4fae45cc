package keeper

import (
	"context"
	"encoding/binary"
	"errors"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine/filler"
	"drover/internal/errs"
	"drover/internal/wait"
)

// BeatEvery is the interval of the filler's heartbeat.
const BeatEvery = 250 * time.Millisecond

// pulse is the heartbeat that a filler writes to its lock file. Overwriting in place needs no space, so a full disk
// does not look like a stall.
type pulse struct {
	pid   int    // of the filler
	beats uint64 // see Filling
}

const pulseSize = 16

func writePulse(lock *os.File, p pulse) error {
	b := binary.LittleEndian.AppendUint64(nil, uint64(p.pid))
	_, err := lock.WriteAt(binary.LittleEndian.AppendUint64(b, p.beats), 0)
	return err
}

// readPulse returns the pulse, or the zero pulse for an older filler that writes none.
func readPulse(lock *os.File) pulse {
	b := make([]byte, pulseSize)
	if _, err := lock.ReadAt(b, 0); err != nil {
		return pulse{}
	}
	return pulse{int(binary.LittleEndian.Uint64(b)), binary.LittleEndian.Uint64(b[8:])}
}

// beat writes heartbeats for the life of the process, except while filling is stalled.
func (n *fillingNote) beat(f *filler.Filler) {
	p := pulse{pid: os.Getpid(), beats: 1}
	for range time.Tick(BeatEvery) {
		if !f.Stands() {
			p.beats++
			_ = writePulse(n.lock, p) // overwrites in place
		}
	}
}

// fillerEnds is how long EndFiller waits for a filler that it has killed.
const fillerEnds = 2 * time.Second

// EndFiller kills dir's filler, because a stalled one would never exit. The tree must be dead. It is not an error if
// there is no filler, or if it is still stuck in the kernel afterwards.
func EndFiller(ctx context.Context, dir Dir) error {
	lock, err := os.Open(dir.fillLock())
	if errors.Is(err, os.ErrNotExist) {
		return nil
	}
	if err != nil {
		return errs.New(errs.Failed, "look for the filler: %w", err)
	}
	defer lock.Close()
	fd, err := unix.PidfdOpen(readPulse(lock).pid, 0)
	if err != nil {
		return nil // it has ended
	}
	defer unix.Close(fd)
	// The lock dies with the filler. If it is still held, the pid has not been reused.
	if unix.Flock(int(lock.Fd()), unix.LOCK_SH|unix.LOCK_NB) == nil {
		return nil
	}
	if err := unix.PidfdSendSignal(fd, unix.SIGKILL, nil, 0); err != nil && !errors.Is(err, unix.ESRCH) {
		return errs.New(errs.Failed, "kill the filler: %w", err)
	}
	ctx, cancel := context.WithTimeout(ctx, fillerEnds)
	defer cancel()
	wait.Until(ctx, time.Millisecond, func() bool { return unix.Flock(int(lock.Fd()), unix.LOCK_SH|unix.LOCK_NB) == nil })
	return nil
}
