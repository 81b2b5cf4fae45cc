package repository

import (
	"context"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/atrest"
	"drover/worker/internal/files/mirror"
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

func (r reader) Walk(ctx context.Context, q Query, to Sink) error {
	var (
		buf   []byte
		steps []step
		wants []want
		size  int64 // of the current entry
	)
	flush := func() error {
		err := r.fetch(ctx, wants)
		for i := 0; i < len(steps) && err == nil; i++ {
			if s := steps[i]; s.entry != nil {
				err = to.Entry(s.entry)
			} else {
				err = to.Data(s.at, buf[s.from:s.to])
			}
		}
		steps, wants = steps[:0], wants[:0]
		return err
	}
	err := r.each(ctx, func(e *Entry) (bool, error) {
		if !q.selects(e.Path) {
			return false, nil
		}
		if steps, size = append(steps, step{entry: e}), e.Size; len(steps) < windowBlocks {
			return q.Content, nil
		}
		return q.Content, flush()
	}, func(at int64, id string, number uint16) error {
		if at >= size {
			return damaged(r.Name, "a file has a block beyond its end")
		}
		if buf == nil {
			buf = make([]byte, min(r.Size, windowBlocks*blockSize))
		}
		from := len(wants) * blockSize
		end := from + int(min(blockSize, size-at))
		wants = append(wants, want{id: id, number: number, into: buf[from:end]})
		if n := len(steps) - 1; n >= 0 && steps[n].entry == nil && steps[n].at+int64(from-steps[n].from) == at {
			steps[n].to = end
		} else {
			steps = append(steps, step{at: at, from: from, to: end})
		}
		if from+blockSize < len(buf) {
			return nil
		}
		return flush()
	})
	if err != nil {
		return err
	}
	return flush()
}
