package repository

import (
	"context"
	"crypto/subtle"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/crypto/atrest"
	"drover/worker/files/mirror"
)

// Entry is a name in a directory tree. Its fields' names are part of the stored format.
type Entry struct {
	Path string // from the top, which is "."
	mirror.Attributes
	Size int64 // of a file's content
	// Same is an earlier entry that is a hard link of this one, or "". Both have the content.
	Same string
}

// Kind returns the type bits of its mode.
func (e *Entry) Kind() uint32 { return e.Mode & unix.S_IFMT }

// Source is a directory tree: a Dir, or a snapshot.
type Source interface {
	// Walk passes the entries that q selects to a sink, each directory before what is in it.
	Walk(ctx context.Context, q Query, to Sink) error
}

// Sink takes a directory tree.
type Sink interface {
	// Entry begins the next entry. The sink may keep e.
	Entry(e *Entry) error
	// Data is content of that entry, from the start of a block, in ascending order. What is left out is a hole.
	Data(at int64, data []byte) error
}

// Query selects entries.
type Query struct {
	Path    string // it and all below it; "" for everything
	Shallow bool   // only it and what is directly in it
	Content bool   // with the files' content
}

func (q Query) selects(path string) bool {
	rest, below := strings.CutPrefix(path, q.Path+"/")
	if q.Path == "" {
		rest, below = path, true
	}
	return path == q.Path || below && !(q.Shallow && strings.Contains(rest, "/"))
}

// leadsTo reports whether a directory is above what the query selects.
func (q Query) leadsTo(dir string) bool { return dir == "." || strings.HasPrefix(q.Path, dir+"/") }

// open returns a snapshot's records, and a fetcher for its blocks.
func (r *Repository) open(ctx context.Context, with *atrest.Key, s Snapshot) (body, *fetcher, error) {
	k, err := deriveKey(with)
	if err != nil {
		return body{}, nil, err
	}
	b, err := r.openBody(ctx, k, s)
	if err != nil {
		return b, nil, err
	}
	c, err := r.load(ctx, k, s.Packs)
	return b, &fetcher{catalog: c}, err
}

// Read returns a snapshot as a Source, which passes on only authenticated entries and content.
func (r *Repository) Read(ctx context.Context, with *atrest.Key, s Snapshot) (Source, error) {
	b, f, err := r.open(ctx, with, s)
	return reader{b, f}, err
}

type reader struct {
	body
	*fetcher
}

// step is a call of a sink that waits for its blocks: an entry, or a range of the buffer that belongs at an offset.
type step struct {
	entry    *Entry
	at       int64
	from, to int
}

// window is the blocks that a reader gathers before it asks for them.
type window struct {
	buf, patches []byte // a patch has the place of its block
	used         int
	patched      []int
	steps        []step
	wants        []want
}

// add adds a block of which length bytes are in its file.
func (w *window) add(block ref, length int) {
	if block.patch {
		if w.patches == nil {
			w.patches = make([]byte, len(w.buf))
		}
		from := w.used - blockSize
		w.wants, w.patched = append(w.wants, want{id: block.id, number: block.number, into: w.patches[from:w.used]}), append(w.patched, from)
		return
	}
	from, end := w.used, w.used+length
	w.wants, w.used = append(w.wants, want{id: block.id, number: block.number, into: w.buf[from:end]}), from+blockSize
	if n := len(w.steps) - 1; n >= 0 && w.steps[n].entry == nil && w.steps[n].at+int64(from-w.steps[n].from) == block.at {
		w.steps[n].to = end
	} else {
		w.steps = append(w.steps, step{at: block.at, from: from, to: end})
	}
}

func (w *window) flush(ctx context.Context, f *fetcher, to Sink) error {
	err := f.fetch(ctx, w.wants)
	for _, at := range w.patched {
		subtle.XORBytes(w.buf[at:], w.buf[at:], w.patches[at:at+blockSize])
	}
	for i := 0; i < len(w.steps) && err == nil; i++ {
		if s := w.steps[i]; s.entry != nil {
			err = to.Entry(s.entry)
		} else {
			err = to.Data(s.at, w.buf[s.from:s.to])
		}
	}
	w.steps, w.wants, w.patched, w.used = w.steps[:0], w.wants[:0], w.patched[:0], 0
	return err
}

func (r reader) Walk(ctx context.Context, q Query, to Sink) error {
	var w window
	var size int64 // of the current entry
	err := r.each(ctx, func(e *Entry) (bool, error) {
		if !q.selects(e.Path) {
			return false, nil
		}
		if w.steps, size = append(w.steps, step{entry: e}), e.Size; len(w.steps) < windowBlocks {
			return q.Content, nil
		}
		return q.Content, w.flush(ctx, r.fetcher, to)
	}, func(block ref) (err error) {
		switch {
		case block.at >= size:
			return damaged(r.Name, "a file has a block beyond its end")
		case w.buf == nil:
			w.buf = make([]byte, min(r.Size, windowBlocks*blockSize))
		case w.used == len(w.buf) && !block.patch:
			err = w.flush(ctx, r.fetcher, to)
		}
		w.add(block, int(min(blockSize, size-block.at)))
		return err
	})
	if err != nil {
		return err
	}
	return w.flush(ctx, r.fetcher, to)
}
