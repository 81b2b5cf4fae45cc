package session

import (
	"context"
	"io"
	"os"
	"path/filepath"
	"testing"

	"drover/worker/internal/files"
	"drover/worker/internal/session/sharedmem"
	"drover/worker/internal/tree"
)

// place is a reservation that only receives files.
type place struct {
	tree.Reservation
	tree.TargetFiles
	images string
}

func (p place) Images() string            { return p.images }
func (p place) Files() tree.TargetFiles   { return p }
func (place) Features() tree.FileFeatures { return tree.FileFeatures{} }

func (place) Receive(_ context.Context, _ files.CarriedFile, data io.Reader) error {
	_, err := io.Copy(io.Discard, data)
	return err
}

// A source of an earlier release does not say what its tree shares. The engine is started all the same.
func TestSharedMemoryIsPreparedForAnySource(t *testing.T) {
	for features, ready := range map[uint8]bool{takesChanges | takesShared: true, takesChanges | takesShared | namesShared: false} {
		in := &incoming{shared: sharedmem.New(0), begun: make(chan struct{})}
		defer in.shared.Close()
		if err := in.Greeted(features); err != nil {
			t.Fatal(err)
		}
		if begun := len(in.shared.Inherit()) > 0; begun != ready {
			t.Errorf("features %b: it has begun: %t", features, begun)
		}
		if _, err := in.File(kindShared, []byte(`[{"id":7,"name":"heap"}]`)); err != nil {
			t.Fatal(err)
		}
		select {
		case <-in.begun:
		default:
			t.Errorf("features %b: it has not begun", features)
		}
		if n := len(in.shared.Inherit()); n != sharedmem.MaxPieces {
			t.Errorf("features %b: there are %d files", features, n)
		}
	}
}

// FuzzFile checks that no file name creates anything outside the image directory or overwrites anything in it.
func FuzzFile(f *testing.F) {
	f.Add("image", []byte("core-1.img"), []byte("x"))
	f.Add("image", []byte("../core-1.img"), []byte("x"))
	f.Add("image", []byte("mine.img"), []byte("x"))
	f.Add("carried", []byte(`{"volume":0,"path":"a","size":1}`), []byte("x"))
	f.Add("shared", []byte(`[{"id":1,"name":"../core-1.img"},{"id":1,"name":"heap"}]`), []byte(""))
	f.Add("rest", []byte(`{"frozen_for_ns":1}`), []byte(""))
	top := f.TempDir()
	images := filepath.Join(top, "images")
	mine := filepath.Join(images, "mine.img")
	f.Fuzz(func(t *testing.T, kind string, meta, data []byte) {
		if err := os.MkdirAll(images, 0o700); err != nil {
			t.Fatal(err)
		}
		defer os.RemoveAll(images)
		if err := os.WriteFile(mine, []byte("mine"), 0o600); err != nil {
			t.Fatal(err)
		}
		in := &incoming{ctx: t.Context(), reservation: place{images: images}, shared: sharedmem.New(0), begun: make(chan struct{})}
		defer in.shared.Close()
		if w, err := in.File(kind, meta); err == nil {
			_, _ = w.Write(data)
			_ = w.Close()
		}
		got, err := os.ReadFile(mine)
		if err != nil || string(got) != "mine" {
			t.Errorf("what was there is %q now, %v", got, err)
		}
		here, err := os.ReadDir(top)
		if err != nil || len(here) != 1 {
			t.Errorf("outside there is %v now, %v", here, err)
		}
	})
}
