package mirror

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/crypto/blocksum"
)

// FuzzApply: whatever a source sends, nothing outside the copy is made, changed or removed.
func FuzzApply(f *testing.F) {
	seed := func(all ...record) {
		var b bytes.Buffer
		if err := write(&b, append([]record{{Do: doVolume}}, all...)...); err != nil {
			f.Fatal(err)
		}
		f.Add(b.Bytes())
	}
	link := &Attributes{Mode: unix.S_IFLNK | 0o777, Link: "../outside"}
	file := &Attributes{Mode: unix.S_IFREG | 0o4755, Extended: map[string][]byte{"user.x": []byte("y")}}
	seed(record{Do: doSetAttributes, Path: "link", New: true, Attributes: link}, record{Do: doFile, Path: "link/secret"}, record{Do: doData})
	seed(record{Do: doSetAttributes, Path: "link", New: true, Attributes: link}, record{Do: doSetAttributes, Path: "link", Attributes: file})
	seed(record{Do: doFile, Path: "a", New: true, Size: 9}, record{Do: doHole, Size: 9}, record{Do: doSetAttributes, Path: "a", Attributes: file}, record{Do: doEnd})
	seed(record{Do: doDir, Path: "d"}, record{Do: doFile, Path: "d/a", New: true}, record{Do: doKeep, Path: "d/a", Number: 1}, record{Do: doDrop, Path: "d"}, record{Do: doPlace, Path: "b", Number: 1})
	top := f.TempDir()
	inside, outside := filepath.Join(top, "copy"), filepath.Join(top, "outside")
	secret := filepath.Join(outside, "secret")
	f.Fuzz(func(t *testing.T, said []byte) {
		for _, dir := range []string{inside, outside} {
			if err := os.MkdirAll(dir, 0o755); err != nil {
				t.Fatal(err)
			}
		}
		defer os.RemoveAll(inside)
		if err := os.WriteFile(secret, []byte("mine"), 0o640); err != nil {
			t.Fatal(err)
		}
		if devices(said) {
			return
		}
		_ = Apply(t.Context(), bytes.NewReader(said), func(Copy) (Volume, error) { // refused or not: what counts is what it did
			d, err := os.Open(inside)
			return Volume{Dir: d, Skip: func(string) bool { return false }}, err
		})
		got, err := os.ReadFile(secret)
		info, err2 := os.Stat(secret)
		here, err3 := os.ReadDir(top)
		there, err4 := os.ReadDir(outside)
		if err != nil || err2 != nil || err3 != nil || err4 != nil || string(got) != "mine" || info.Mode() != 0o640 || len(here) > 2 || len(there) != 1 {
			t.Errorf("outside it is %q, %v, %v, %v", got, info, here, there)
		}
	})
}

// devices says whether records make device nodes, which a test leaves alone.
func devices(said []byte) bool {
	r := reader{Reader: bufio.NewReader(bytes.NewReader(said))}
	for {
		got, err := r.record()
		if err != nil {
			return false
		}
		if got.Attributes != nil && (got.Mode&unix.S_IFMT == unix.S_IFBLK || got.Mode&unix.S_IFMT == unix.S_IFCHR) {
			return true
		}
		if got.Do == doData {
			if _, err := r.bytes(min(max(got.Size, 0), maxData)); err != nil {
				return false
			}
		}
	}
}

// talk is a connection whose other end has said all that it will say.
type talk struct {
	io.Reader
	io.Writer
}

// FuzzTell: whatever a source asks for, it gets files of the directory that it may ask about, and no others, and nothing outside the copy is made.
func FuzzTell(f *testing.F) {
	ask := func(all ...record) {
		b := bytes.NewBuffer(append([]byte{byte(blocksum.GMAC)}, make([]byte, blocksum.KeySize)...))
		if err := write(b, append(all, record{Do: doEnd})...); err != nil {
			f.Fatal(err)
		}
		f.Add(append(b.Bytes(), 1))
	}
	ask(record{Do: doFile, Number: 1, Path: "table", Size: 9}, record{Do: doFile, Number: 2, Path: "link", Size: 9})
	ask(record{Do: doFile, Number: 1, Path: "../outside/secret", Size: 9}, record{Do: doFile, Number: 1, Path: "table", Size: 1 << 40})
	top := f.TempDir()
	for _, dir := range []string{"earlier", "outside"} {
		if err := os.Mkdir(filepath.Join(top, dir), 0o700); err != nil {
			f.Fatal(err)
		}
	}
	const theirs = "theirs"
	for name, text := range map[string]string{"earlier/table": theirs, "outside/secret": "mine"} {
		if err := os.WriteFile(filepath.Join(top, name), []byte(text), 0o600); err != nil {
			f.Fatal(err)
		}
	}
	if err := os.Symlink("../outside/secret", filepath.Join(top, "earlier/link")); err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, said []byte) {
		into := filepath.Join(top, "copy")
		if err := os.Mkdir(into, 0o700); err != nil {
			t.Fatal(err)
		}
		defer os.RemoveAll(into)
		_, _ = Tell(t.Context(), talk{bytes.NewReader(said), io.Discard}, func(int) (Volume, *os.File, error) { // refused or not
			d, err := os.Open(into)
			from, failed := os.Open(filepath.Join(top, "earlier"))
			return Volume{Dir: d}, from, errors.Join(err, failed)
		})
		all, err := os.ReadDir(into)
		if err != nil {
			t.Fatal(err)
		}
		for _, made := range all {
			if got, err := os.ReadFile(filepath.Join(into, made.Name())); err != nil || len(got) > len(theirs) || string(got) != theirs[:len(got)] {
				t.Errorf("%s holds %q, %v", made.Name(), got, err)
			}
		}
		if there, err := os.ReadDir(top); err != nil || len(there) != 3 {
			t.Errorf("beside the copy there are %v, %v", there, err)
		}
	})
}

// FuzzAsk: whatever a target says that it has, the source keeps no more of it than its files need.
func FuzzAsk(f *testing.F) {
	answer := func(sums int, all ...record) {
		var b bytes.Buffer
		w := writer{bufio.NewWriter(&b)}
		for _, r := range append(all, record{Do: doEnd}) {
			var data []byte
			if r.Do == doData {
				data = make([]byte, sums*len(digest{}))
			}
			if err := w.record(r, data); err != nil {
				f.Fatal(err)
			}
		}
		w.Flush()
		f.Add(b.Bytes())
	}
	answer(64, record{Do: doFile, Volume: 3, Number: 1, Size: leastKnown}, record{Do: doData, Size: 64})
	answer(1, record{Do: doFile, Volume: 3, Number: 1, Size: 1 << 50}, record{Do: doData, At: 1 << 40, Size: 1})
	answer(0, record{Do: doFile, Volume: 1, Number: 7}, record{Do: doData, Size: -1})
	dir := f.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "table"), make([]byte, leastKnown), 0o600); err != nil {
		f.Fatal(err)
	}
	f.Fuzz(func(t *testing.T, said []byte) {
		p := newPair(t, dir, "")
		p.source.first = 0
		v, err := p.volume(dir)
		if err != nil {
			t.Fatal(err)
		}
		defer v.Dir.Close()
		_, err = p.source.Ask(t.Context(), []Volume{v}, nil, talk{bytes.NewReader(said), io.Discard})
		if err != nil && p.source.kept > 0 || p.source.kept > chunk/block {
			t.Errorf("%d digests are kept, %v", p.source.kept, err)
		}
	})
}
