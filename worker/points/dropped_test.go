package points

import (
	"encoding/binary"
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/model/retention"
)

func TestPointsLoseTheirNameBeforeADropRemovesAnyOfThem(t *testing.T) {
	b := newBed(t, "beta")
	b.protect(100*time.Millisecond, retention.Rule{}, "beta")
	b.next()
	b.unprotect()
	b.idle("beta")
	s := b.store("beta")
	events, err := unix.InotifyInit1(unix.IN_CLOEXEC | unix.IN_NONBLOCK)
	if err != nil {
		t.Fatal(err)
	}
	defer unix.Close(events)
	renamed, err := unix.InotifyAddWatch(events, filepath.Join(s.dir, "db"), unix.IN_MOVE_SELF)
	_, failed := unix.InotifyAddWatch(events, s.Points("db")[0].Dir, unix.IN_DELETE)
	if err := errors.Join(err, failed, s.Drop(t.Context(), "db")); err != nil {
		t.Fatal(err)
	}
	first := make([]byte, 4096) // begins with its watch
	if _, err := unix.Read(events, first); err != nil || int(binary.NativeEndian.Uint32(first)) != renamed {
		t.Errorf("a crash would have left a part of a point: %v", err)
	}
	if left, err := os.ReadDir(s.dir); err != nil || len(left) > 0 {
		t.Errorf("left: %v, %v", left, err)
	}
}

func TestWhatACrashLeavesOfADropIsNoDamage(t *testing.T) {
	dir := t.TempDir()
	if err := os.MkdirAll(filepath.Join(dir, droppedPrefix+"db", "a", memoryDir), 0o700); err != nil {
		t.Fatal(err)
	}
	s, err := OpenStore(dir, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 || len(s.Summary()) > 0 {
		t.Errorf("left: %v, %v; it lists %+v", left, err, s.Summary())
	}
}
