package points

import (
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"drover/internal/crypto/pki"
)

func TestAPointThatIsNotWhatWasSentIsNotKept(t *testing.T) {
	s, err := OpenStore(t.TempDir(), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	near, far := net.Pipe()
	defer near.Close()
	received := make(chan error, 1)
	go func() {
		defer far.Close()
		received <- s.Receive(t.Context(), pki.Transfer{Migration: "web", Epoch: 1, Source: "a", Target: "b", Direction: pki.Points}, far)
	}()
	out, err := offerTo(t.Context(), "b", near, offer{Workload: "web", Epoch: 1, Source: "a"})
	if err != nil {
		t.Fatal(err)
	}
	changes, err := compressed([]*sending{out}, true)
	if err != nil {
		t.Fatal(err)
	}
	if err := changes.Close(); err != nil {
		t.Fatal(err)
	}
	out.frames.sum.Write([]byte("a byte that was lost"))
	if err := out.finish(time.Now()); err == nil || !strings.Contains(err.Error(), "not what was sent") {
		t.Errorf("it is told %v", err)
	}
	if err := <-received; err == nil {
		t.Error("it was taken")
	}
	if kept := s.Points("web"); len(kept) > 0 {
		t.Errorf("it keeps %+v", kept)
	}
}

// A source offers a point before it finds that the workload has been removed, and after its points were dropped.
func TestAFirstPointThatNeverComesLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	s, err := OpenStore(dir, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	near, far := net.Pipe()
	received := make(chan error, 1)
	go func() {
		received <- s.Receive(t.Context(), pki.Transfer{Migration: "web", Epoch: 1, Source: "a", Target: "b", Direction: pki.Points}, far)
	}()
	if _, err := offerTo(t.Context(), "b", near, offer{Workload: "web", Epoch: 1, Source: "a"}); err != nil {
		t.Fatal(err)
	}
	near.Close()
	if err := <-received; err == nil {
		t.Error("nothing was taken for a point")
	}
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left: %v, %v", left, err)
	}
}

func TestACrashInTheFirstPointLeavesNothing(t *testing.T) {
	dir := t.TempDir()
	for _, begun := range []string{"db", "web/a"} {
		if err := os.MkdirAll(filepath.Join(dir, begun), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	s, err := OpenStore(dir, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	s.Close()
	if left, err := os.ReadDir(dir); err != nil || len(left) > 0 {
		t.Errorf("left: %v, %v", left, err)
	}
}
