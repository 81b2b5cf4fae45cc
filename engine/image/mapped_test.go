package image

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"testing"
)

func TestAFileIsReadAsItIsNow(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var m MappedFile
	defer m.Close()
	shows := func(from int64, want string) {
		t.Helper()
		if got := ""; !m.View(from, from+int64(len(want)), func(b []byte) { got = string(b) }) || got != want {
			t.Errorf("at %d there is %q, want %q", from, got, want)
		}
	}
	write := func(at int64, text string) {
		t.Helper()
		if _, err := f.WriteAt([]byte(text), at); err != nil {
			t.Fatal(err)
		}
		if err := m.Cover(f, at+int64(len(text))); err != nil {
			t.Fatal(err)
		}
	}
	write(0, "one")
	shows(0, "one")
	write(0, "two")
	shows(0, "two")
	write(100<<20, "far")
	shows(100<<20, "far")
	shows(0, "two")
	if m.View(100<<20, 100<<20+4, func([]byte) {}) {
		t.Error("what is not covered was read")
	}
	if err := f.Truncate(10); err != nil {
		t.Fatal(err)
	}
	if m.View(100<<20, 100<<20+3, func(b []byte) { bytes.Clone(b) }) {
		t.Error("what was cut off was read")
	}
	shows(0, "two")
}

func TestNoMoreFilesAreMappedThanTheProcessCanBear(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	all := make([]MappedFile, Most+1)
	for i := range all {
		defer all[i].Close()
		if err := all[i].Cover(f, 1); (err != nil) != (i == Most) || err != nil && !errors.Is(err, ErrMost) {
			t.Fatalf("file %d: %v", i, err)
		}
	}
	all[0].Close()
	all[0].Close()
	if err := all[Most].Cover(f, 1); err != nil {
		t.Errorf("after one was closed: %v", err)
	}
}
