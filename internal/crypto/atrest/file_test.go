package atrest

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
	"pgregory.net/rapid"

	"drover/internal/crypto/keyring"
	"drover/internal/errs"
	"drover/testenv/testseed/property"
)

func newKey(t testing.TB) *Key {
	t.Helper()
	k, err := NewKey(keyring.NewSecret())
	if err != nil {
		t.Fatal(err)
	}
	return k
}

func newFile(t testing.TB, k *Key) *File {
	t.Helper()
	f, err := os.Create(filepath.Join(t.TempDir(), "file"))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { f.Close() })
	return Open(f, k)
}

// same fails the test unless a file's content is what is wanted.
func same(t interface {
	Helper()
	Fatalf(string, ...any)
}, f *File, want []byte) {
	t.Helper()
	got := make([]byte, len(want)+1)
	n, err := f.ReadAt(got, 0)
	if !errors.Is(err, io.EOF) || !bytes.Equal(got[:n], want) {
		t.Fatalf("%d bytes are not the %d that were written: %v", n, len(want), err)
	}
}

// TestAFileIsWhatWasWrittenToIt does to an encrypted file what mirror.Apply does to copies, and to a slice beside it.
func TestAFileIsWhatWasWrittenToIt(t *testing.T) {
	k, dir := newKey(t), t.TempDir()
	property.Check(t, func(r *rapid.T) {
		os, err := os.CreateTemp(dir, "")
		if err != nil {
			r.Fatal(err)
		}
		defer os.Close()
		f, want := Open(os, k), []byte{}
		var tracked Sum
		f.Track(func(_ int64, by Sum) { tracked = tracked.Plus(by) })
		for i := range rapid.IntRange(1, 12).Draw(r, "steps") {
			block := rapid.IntRange(0, 300).Draw(r, "block")
			at, size := block*BlockSize, rapid.IntRange(0, 300*BlockSize).Draw(r, "size")
			switch rapid.IntRange(0, 2).Draw(r, "do") {
			case 0:
				err = f.Truncate(int64(size))
				grown := make([]byte, size)
				copy(grown, want)
				want = grown
			case 1:
				if at >= len(want) {
					continue
				}
				b := bytes.Repeat([]byte{byte(i + 1)}, min(size, len(want)-at))
				if at+len(b) < len(want) { // only the last block may be short
					b = b[:len(b)/BlockSize*BlockSize]
				}
				_, err = f.WriteAt(b, int64(at))
				copy(want[at:], b)
			case 2:
				if at >= len(want) {
					continue
				}
				end := min(len(want), at+(size+BlockSize-1)/BlockSize*BlockSize)
				err = f.Punch(int64(at), int64(end-at))
				clear(want[at:end])
			}
			if err != nil {
				r.Fatal(err)
			}
			same(r, f, want)
			runs := make([]byte, len(want)+BlockSize)
			sum, err := f.ReadSegment(0, func(at int64, b []byte) error { copy(runs[at:], b); return nil })
			if err != nil || sum != tracked || !bytes.Equal(runs[:len(want)], want) {
				r.Fatalf("its segment has the sum %x, and its changes %x: %v", sum, tracked, err)
			}
		}
		if at := rapid.IntRange(0, len(want)).Draw(r, "from"); at < len(want) {
			part := make([]byte, min(10_000, len(want)-at))
			if _, err := f.ReadAt(part, int64(at)); err != nil || !bytes.Equal(part, want[at:at+len(part)]) {
				r.Fatalf("what is read from %d on is not what was written: %v", at, err)
			}
		}
	})
}

func TestTheSizeOfTheContentIsToldFromThatOfTheFile(t *testing.T) {
	for _, blocks := range []int64{0, 1, 2, 127, 128, 129, 255, 256, 257, 1 << 30} {
		for _, more := range []int64{0, 1, 100, BlockSize - 1} {
			if size := blocks*BlockSize + more; SizeOf(sizeFor(size)) != size {
				t.Errorf("%d bytes take %d, which stand for %d", size, sizeFor(size), SizeOf(sizeFor(size)))
			}
		}
	}
}

func TestHolesStayHoles(t *testing.T) {
	f := newFile(t, newKey(t))
	const size = 1 << 40
	_, err := f.WriteAt([]byte("end"), size)
	if err = errors.Join(err, f.Truncate(size+3), f.Punch(0, size)); err != nil {
		t.Fatal(err)
	}
	var st unix.Stat_t
	if err := unix.Fstat(int(f.OS().Fd()), &st); err != nil || st.Blocks*512 > 1<<20 {
		t.Errorf("it takes %d bytes: %v", st.Blocks*512, err)
	}
}

func TestTheDiskSaysNothingOfTheContent(t *testing.T) {
	f := newFile(t, newKey(t))
	page := bytes.Repeat([]byte("the secret words"), BlockSize/16)
	met := map[string]bool{}
	for range 2 { // the same is written again, and twice
		if _, err := f.WriteAt(append(page, page...), 0); err != nil {
			t.Fatal(err)
		}
		raw, err := os.ReadFile(f.OS().Name())
		if err != nil || len(raw) != 3*BlockSize {
			t.Fatalf("%d bytes: %v", len(raw), err)
		}
		for ; len(raw) > 0; raw = raw[16:] {
			if met[string(raw[:16])] && !bytes.Equal(raw[:16], make([]byte, 16)) {
				t.Fatal("something on the disk comes twice")
			}
			met[string(raw[:16])] = true
		}
	}
	if met["the secret words"] {
		t.Error("the content is on the disk")
	}
}

func TestWhatTheKeyHasNotWrittenIsNotRead(t *testing.T) {
	swap := func(f *os.File) error {
		b := make([]byte, 2*BlockSize)
		row := make([]byte, 2*rowSize)
		_, err1 := f.ReadAt(b, BlockSize)
		_, err2 := f.ReadAt(row, 0)
		_, err3 := f.WriteAt(append(b[BlockSize:], b[:BlockSize]...), BlockSize)
		_, err4 := f.WriteAt(append(row[rowSize:], row[:rowSize]...), 0)
		return errors.Join(err1, err2, err3, err4)
	}
	for what, spoil := range map[string]func(f *File) error{
		"by another key": func(f *File) error { f.key = newKey(t); return nil },
		"a bit changed":  func(f *File) error { _, err := f.os.WriteAt([]byte{0}, BlockSize+77); return err },
		"blocks swapped": func(f *File) error { return swap(f.os) },
	} {
		f := newFile(t, newKey(t))
		if _, err := f.WriteAt([]byte(strings.Repeat("x", BlockSize)+"y"), 0); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(f.Truncate(BlockSize+1), spoil(f)); err != nil {
			t.Fatal(err)
		}
		if _, err := f.ReadAt(make([]byte, BlockSize), 0); errs.KindOf(err) != errs.Failed {
			t.Errorf("%s: %v", what, err)
		}
	}
}

func TestASecretShowsItselfOnlyToJSON(t *testing.T) {
	s := keyring.NewSecret()
	text := new(bytes.Buffer)
	slog.New(slog.NewTextHandler(text, nil)).Info("it", "key", s, "in", struct{ Key keyring.Secret }{s})
	fmt.Fprintf(text, "%v %+v %#v %s %x %q", s, struct{ Key keyring.Secret }{s}, struct{ Key keyring.Secret }{s}, s, s, s)
	plain, err := json.Marshal([]byte(s))
	if err != nil {
		t.Fatal(err)
	}
	for _, form := range []string{string(plain[1 : len(plain)-1]), fmt.Sprintf("%x", []byte(s)), fmt.Sprintf("%d", []byte(s))} {
		if strings.Contains(text.String(), form) {
			t.Errorf("%s shows it", text)
		}
	}
	if again, err := json.Marshal(s); err != nil || !bytes.Equal(again, plain) {
		t.Errorf("in JSON it is %s: %v", again, err)
	}
	if _, err := NewKey(s[1:]); errs.KindOf(err) != errs.Invalid {
		t.Errorf("a short one: %v", err)
	}
}

func BenchmarkWrite(b *testing.B) { bench(b, (*File).WriteAt) }
func BenchmarkRead(b *testing.B)  { bench(b, (*File).ReadAt) }

func bench(b *testing.B, do func(*File, []byte, int64) (int, error)) {
	for _, size := range []int{BlockSize, 1 << 20} {
		for _, k := range []*Key{nil, newKey(b)} {
			b.Run(fmt.Sprintf("%dKiB/encrypted=%t", size>>10, k != nil), func(b *testing.B) {
				f := newFile(b, k)
				data := make([]byte, size)
				if _, err := f.WriteAt(make([]byte, 64<<20), 0); err != nil {
					b.Fatal(err)
				}
				b.SetBytes(int64(size))
				for i := 0; b.Loop(); i++ {
					if _, err := do(f, data, int64(i*size)%(64<<20)); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}

// A copy, or a file system with large blocks, has data where the file had holes.
func TestAFileWithoutItsHolesHasTheSameSums(t *testing.T) {
	k := newKey(t)
	for _, size := range []int{rows*BlockSize - 40, rows * BlockSize, rows*BlockSize + 40, SegmentSize - 1} {
		sparse, dense := newFile(t, k), newFile(t, k)
		_, err := sparse.WriteAt(bytes.Repeat([]byte{1}, size), 0)
		if err := errors.Join(err, sparse.Truncate(int64(size))); err != nil {
			t.Fatal(err)
		}
		stored, err := os.ReadFile(sparse.OS().Name())
		if err := errors.Join(err, os.WriteFile(dense.OS().Name(), stored, 0o600)); err != nil {
			t.Fatal(err)
		}
		want, _ := sparse.ReadSegment(0, nil)
		got, err := dense.ReadSegment(0, func(int64, []byte) error { return nil })
		segments, _ := dense.Segments()
		if err != nil || got != want || got == (Sum{}) || len(segments) != 1 {
			t.Errorf("%d bytes: the sum is %x, want %x, in the segments %v: %v", size, got, want, segments, err)
		}
	}
}
