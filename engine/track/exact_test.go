package track

import (
	"context"
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"drover/engine/image"
)

// hashOnly is a method that can watch no process.
type hashOnly struct{ bitsMethod }

func (hashOnly) attach(context.Context, int, func(int) bool, *RoundStats) (watcher, error) {
	return nil, errors.ErrUnsupported
}

func TestAChildInANestedPidNamespaceIsNotTakenForPid1(t *testing.T) {
	c := exec.Command("sleep", "60")
	c.SysProcAttr = &syscall.SysProcAttr{Cloneflags: unix.CLONE_NEWPID}
	if err := c.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = c.Process.Kill(); _ = c.Wait() }()
	tracker := newExact(self(), hashOnly{}, nil)
	defer tracker.Close()
	if _, err := tracker.Round(t.Context(), func(s image.Space, _ uint64, _ []byte) error {
		if s == ofPid(1) {
			return errors.New("its pages were emitted as those of pid 1")
		}
		return nil
	}); err != nil {
		t.Fatal(err)
	}
}

func TestSharedMemoryThatAFreezeLackedIsEmittedAgain(t *testing.T) {
	fd, err := unix.MemfdCreate("piece", unix.MFD_CLOEXEC)
	if err != nil {
		t.Fatal(err)
	}
	f := os.NewFile(uintptr(fd), "piece")
	defer f.Close()
	if _, err := f.WriteAt([]byte{1}, image.PageSize-1); err != nil {
		t.Fatal(err)
	}
	h, emit := newHasher(), func(image.Space, uint64, []byte) error { return nil }
	defer h.close()
	for point := range 2 {
		var st RoundStats
		p := h.pass(emit, &st)
		if err := hashPiece(t.Context(), f, 7, p); err != nil || st.Emitted != 1 {
			t.Fatalf("point %d has %d pages: %v", point, st.Emitted, err)
		}
		p.end()
		if err := (&Changes{hasher: h}).HandOver(t.Context(), emit); err != nil {
			t.Fatal(err)
		}
	}
}
