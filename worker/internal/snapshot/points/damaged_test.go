package points

import (
	"log/slog"
	"net"
	"strings"
	"testing"
	"time"

	"drover/internal/pki"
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
