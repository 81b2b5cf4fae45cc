package mirror

import (
	"bufio"
	"bytes"
	"errors"
	"fmt"
	"io"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/crypto/atrest"
)

// pair is a directory and its copy.
type pair struct {
	testing.TB
	from, to  string
	source    *Source
	pids      []int // that write to the directory
	wire      int64 // bytes of the last pass
	watch     *Watch
	keys      map[string]*atrest.Key // by directory: those that are encrypted
	inventory *Inventory             // of the directory two above the copy

	ahead      time.Duration // by so much, files count as older than they are
	upper      string        // for Writers.InLayer, if the directory is written through an overlay
	mustFollow bool          // a pass fails if it has no events for names
}

func newPair(t testing.TB, from, to string) *pair {
	p := &pair{TB: t, from: from, to: to, source: NewSource()}
	t.Cleanup(func() { p.source.Close() })
	return p
}

func dirPair(t testing.TB) *pair {
	dir := t.TempDir()
	p := newPair(t, filepath.Join(dir, "from"), filepath.Join(dir, "to"))
	for _, d := range []string{p.from, p.to} {
		if err := os.Mkdir(d, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	return p
}

func (p *pair) volume(dir string) (Volume, error) {
	d, err := os.Open(dir)
	return Volume{Number: 3, Dir: d, Skip: func(name string) bool { return name == "lost+found" }, Watched: p.watch != nil, Key: p.keys[dir],
		Inventory: p.inventory, At: "files/volume"}, err
}

// watched has a watch say who writes through memory.
func (p *pair) watched() {
	p.Helper()
	var err error
	if p.watch, err = NewWatch(); err != nil {
		p.Fatal(err)
	}
	p.Cleanup(p.watch.Close)
	d, err := os.Open(p.from)
	if err != nil {
		p.Fatal(err)
	}
	defer d.Close()
	if err := p.watch.Over(d); err != nil {
		p.Fatal(err)
	}
}

// pass makes a pass and applies it.
func (p *pair) pass(when When) Found { return p.opts(PassOptions{When: when, Last: when != Running}) }

func (p *pair) opts(l PassOptions) Found {
	p.Helper()
	v, err := p.volume(p.from)
	if err != nil {
		p.Fatal(err)
	}
	defer v.Dir.Close()
	l.Writers = FindWriters(l.When, p.watch, func() []int { return p.pids })
	if p.upper != "" {
		l.Writers.InLayer(p.upper, p.pids)
	}
	l.Writers.at = l.Writers.at.Add(p.ahead)
	r, w := io.Pipe()
	var found Found
	ended := make(chan error, 1)
	go func() {
		var err error
		found, err = p.source.Pass(p.Context(), []Volume{v}, l, w)
		w.CloseWithError(err)
		ended <- err
	}()
	count := &counted{Reader: r}
	err = Apply(p.Context(), count, func(Copy) (Volume, error) { return p.volume(p.to) })
	r.CloseWithError(err)
	if err := errors.Join(err, <-ended); err != nil {
		p.Fatalf("pass: %v", err)
	}
	if found.NoEvents != nil && p.source.least.volume == 0 {
		p.Fatalf("no events: %v", found.NoEvents)
	}
	if found.Scanned != nil && p.mustFollow {
		p.Fatalf("all is scanned: %v", found.Scanned)
	}
	p.wire = count.n
	return found
}

type counted struct {
	io.Reader
	n int64
}

func (c *counted) Read(b []byte) (int, error) {
	n, err := c.Reader.Read(b)
	c.n += int64(n)
	return n, err
}

// differences lists in what the copy differs from the directory: names, content, attributes, and which names are one file.
func (p *pair) differences() (all []string) {
	p.Helper()
	type found struct {
		text  string
		id    inode
		stat  unix.Stat_t
		names []string
	}
	list := func(top string) map[string]*found {
		entries := map[string]*found{}
		byID := map[inode][]string{}
		d, err := os.Open(top)
		if err != nil {
			p.Fatal(err)
		}
		defer d.Close()
		scanned, err := scan(p.Context(), d, func(name string) bool { return name == "lost+found" })
		if err != nil {
			p.Fatal(err)
		}
		for _, e := range scanned {
			if e.after {
				continue
			}
			s, err := inParent(d, e.path, 0)
			if err != nil {
				p.Fatal(err)
			}
			a, err := attributesOf(s, &e.stat)
			s.close()
			if err != nil {
				p.Fatal(err)
			}
			f := &found{id: e.id(), stat: e.stat}
			f.text = fmt.Sprintf("mode %o, owner %d:%d, time %d, device %d, link %q", a.Mode, a.UID, a.GID, a.Mtime, a.Device, a.Link)
			for _, name := range slices.Sorted(maps.Keys(a.Extended)) {
				f.text += fmt.Sprintf(", %s=%x", name, a.Extended[name])
			}
			if e.kind() != unix.S_IFDIR {
				f.text += fmt.Sprintf(", size %d", e.stat.Size)
				byID[f.id] = append(byID[f.id], e.path)
			}
			entries[e.path] = f
		}
		for _, f := range entries {
			f.names = byID[f.id]
			slices.Sort(f.names)
		}
		return entries
	}
	want, got := list(p.from), list(p.to)
	for name := range got {
		if want[name] == nil {
			all = append(all, name+" is left")
		}
	}
	for name, w := range want {
		g := got[name]
		switch {
		case g == nil:
			all = append(all, name+" is missing")
		case g.text != w.text:
			all = append(all, fmt.Sprintf("%s: got %s; want %s", name, g.text, w.text))
		case !slices.Equal(g.names, w.names):
			all = append(all, fmt.Sprintf("%s is one file with %v, want %v", name, g.names, w.names))
		case w.stat.Mode&unix.S_IFMT == unix.S_IFREG:
			if at := firstDifference(p, filepath.Join(p.from, name), filepath.Join(p.to, name)); at >= 0 {
				all = append(all, fmt.Sprintf("%s differs at %d of %d", name, at, w.stat.Size))
			}
			if g.stat.Blocks > w.stat.Blocks+2048 {
				all = append(all, fmt.Sprintf("%s takes %d KiB, not %d", name, g.stat.Blocks/2, w.stat.Blocks/2))
			}
		}
	}
	slices.Sort(all)
	return all
}

// firstDifference compares two files of one size; -1 says that they are equal.
func firstDifference(t testing.TB, one, other string) int64 {
	a, err := os.Open(one)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	b, err := os.Open(other)
	if err != nil {
		t.Fatal(err)
	}
	defer b.Close()
	info, err := a.Stat()
	if err != nil {
		t.Fatal(err)
	}
	x, y := make([]byte, chunk), make([]byte, chunk)
	for at, size := int64(0), info.Size(); ; {
		next := size // neither has anything before it
		for _, f := range []*os.File{a, b} {
			if data, _, err := extent(f, at, size); err != nil {
				t.Fatal(err)
			} else {
				next = min(next, data)
			}
		}
		at = next
		n, err := a.ReadAt(x, at)
		m, _ := b.ReadAt(y, at)
		if !bytes.Equal(x[:n], y[:m]) {
			for i := range n {
				if i >= m || x[i] != y[i] {
					return at + int64(i)
				}
			}
		}
		if err != nil {
			return -1
		}
		at += int64(n)
	}
}

func (p *pair) equal(when string) {
	p.Helper()
	if d := p.differences(); len(d) > 0 {
		p.Errorf("%s, %d differences:\n%s", when, len(d), strings.Join(d[:min(len(d), 20)], "\n"))
	}
}

func (p *pair) sh(script string) {
	p.Helper()
	if out, err := shell(p.from, script); err != nil {
		p.Fatalf("%s: %v: %s", script, err, out)
	}
}

// write writes records.
func write(out io.Writer, all ...record) error {
	w := writer{bufio.NewWriter(out)}
	for _, r := range all {
		if err := w.record(r, nil); err != nil {
			return err
		}
	}
	return w.Flush()
}
