package move

import (
	"os"
	"path/filepath"
	"testing"
)

// FuzzFile checks that no file name creates anything outside the image directory or overwrites anything in it.
func FuzzFile(f *testing.F) {
	f.Add("image", []byte("core-1.img"), []byte("x"))
	f.Add("image", []byte("../core-1.img"), []byte("x"))
	f.Add("image", []byte("mine.img"), []byte("x"))
	f.Add("shared", []byte(`[{"id":1,"name":"../core-1.img"},{"id":1,"name":"heap"}]`), []byte(""))
	f.Add("rest", []byte(`{"frozen_for_ns":1}`), []byte(""))
	top := f.TempDir()
	images := filepath.Join(top, "images")
	mine := filepath.Join(images, "mine.img")
	f.Fuzz(func(t *testing.T, kind string, meta, data []byte) {
		if kind == kindChanges { // package mirror reads those, and has its own fuzz tests
			return
		}
		if err := os.MkdirAll(images, 0o700); err != nil {
			t.Fatal(err)
		}
		defer os.RemoveAll(images)
		if err := os.WriteFile(mine, []byte("mine"), 0o600); err != nil {
			t.Fatal(err)
		}
		in := &incoming{ctx: t.Context(), images: images, shared: NewSharedMemory(0), begun: make(chan struct{})}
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
