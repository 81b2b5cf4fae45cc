package doctor

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// write makes a file of several pieces whose times are an hour old.
func write(t *testing.T, name string, size int, change func([]byte)) string {
	t.Helper()
	content := make([]byte, size)
	for i := range content {
		content[i] = byte(i >> 9)
	}
	if change != nil {
		change(content)
	}
	path := filepath.Join(t.TempDir(), name)
	if err := os.WriteFile(path, content, 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

func at(path string) digestedFile {
	info, err := os.Stat(path)
	if err != nil {
		return digestedFile{Open: func() (*os.File, error) { return nil, err }}
	}
	return digestedFile{Size: info.Size(), Open: func() (*os.File, error) { return os.Open(path) }}
}

func TestFilesAreEqualIfTheirContentIs(t *testing.T) {
	const size = 2*pieceSize + 12345
	same, twin := write(t, "a", size, nil), write(t, "b", size, nil)
	last := write(t, "c", size, func(b []byte) { b[size-1]++ })
	swapped := write(t, "d", size, func(b []byte) { b[0], b[pieceSize] = 1, 2 })
	small, empty := write(t, "e", 1, nil), write(t, "f", 0, nil)
	sums := NewDigestCache().sums(t.Context(), []digestedFile{at(same), at(twin), at(last), at(swapped), at(small), at(empty)}, time.Minute)
	seen := map[string]bool{}
	for i, s := range sums {
		if s.Err != nil || s.Left != 0 || len(s.Digest) != 64 {
			t.Fatalf("file %d: %+v", i, s)
		}
		seen[s.Digest] = true
	}
	if sums[0].Digest != sums[1].Digest || len(seen) != 5 {
		t.Errorf("%d digests of five contents: %+v", len(seen), sums)
	}
}

func TestWhatCannotBeReadSaysSo(t *testing.T) {
	sums := NewDigestCache().sums(t.Context(), []digestedFile{at("/no/such"), at(t.TempDir())}, time.Minute)
	if !errors.Is(sums[0].Err, fs.ErrNotExist) || sums[1].Err == nil {
		t.Errorf("got %+v", sums)
	}
}

// A call that runs out of time leaves what it has read to the next.
func TestALargeFileIsReadInSeveralLooks(t *testing.T) {
	const size = 4 * pieceSize
	path := write(t, "a", size, nil)
	c := NewDigestCache()
	old := time.Now().Add(-time.Hour).UnixNano()
	f, err := os.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	id, err := identify(f)
	if err != nil {
		t.Fatal(err)
	}
	id.change = old
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if err := c.read(ctx, f, id, c.of(id)); err != nil || c.of(id).sum(size).Left != size {
		t.Fatalf("without time: %v, %+v", err, c.of(id).sum(size))
	}
	sum, err := digestPiece(f, pieceSize, pieceSize)
	if err != nil {
		t.Fatal(err)
	}
	c.of(id).put(1, sum)
	if got := c.of(id).sum(size); got.Left != size-pieceSize || got.Digest != "" {
		t.Errorf("one piece of four: %+v", got)
	}
	if err := c.read(t.Context(), f, id, c.of(id)); err != nil {
		t.Fatal(err)
	}
	if got, want := c.of(id).sum(size), NewDigestCache().sums(t.Context(), []digestedFile{at(path)}, time.Minute)[0]; got != want || got.Digest == "" {
		t.Errorf("in two looks %+v, in one %+v", got, want)
	}
}

func TestAFileIsReadAgainOnlyIfItChanged(t *testing.T) {
	path := write(t, "a", 100, nil)
	opened, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer opened.Close()
	id, err := identify(opened)
	if err != nil {
		t.Fatal(err)
	}
	c := NewDigestCache()
	planted := [32]byte{1}
	c.of(id).put(0, planted) // were the file read, this would be another
	first := c.sums(t.Context(), []digestedFile{at(path)}, time.Minute)[0]
	if first.Err != nil || first.Digest == "" {
		t.Fatalf("got %+v", first)
	}
	if fresh := NewDigestCache().sums(t.Context(), []digestedFile{at(path)}, time.Minute)[0]; fresh.Digest == first.Digest {
		t.Error("it was read although it was known")
	}
	if _, err := opened.WriteAt([]byte{99}, 0); err != nil {
		t.Fatal(err)
	}
	if err := unix.Utimes(path, []unix.Timeval{{Sec: 1}, {Sec: 1}}); err != nil { // a time that was set does not hide the change
		t.Fatal(err)
	}
	now := c.sums(t.Context(), []digestedFile{at(path)}, time.Minute)[0]
	if want := NewDigestCache().sums(t.Context(), []digestedFile{at(path)}, time.Minute)[0]; now != want {
		t.Errorf("after a change %+v, want %+v", now, want)
	}
}
