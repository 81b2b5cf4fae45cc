package repository

import (
	"bytes"
	"cmp"
	"context"
	"encoding/gob"
	"encoding/json"
	"errors"
	"maps"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sync/errgroup"

	"drover/internal/atrest"
	"drover/worker/internal/snapshot/objects"
)

// Each save makes a pack, of which a few blocks may stay in use for ever. When there are more than mostSmall packs of
// fewer than smallPack blocks, a save stores their blocks again, and they go with the snapshots that use them.
const (
	smallPack = 256
	mostSmall = 128
)

// saver writes one snapshot. It is a Sink.
type saver struct {
	r       *Repository
	key     *key
	known   *table
	packer  *packer
	ctx     context.Context // ends when an upload fails
	uploads *errgroup.Group

	header  Header
	packs   map[string]int // in header.Packs
	body    bytes.Buffer
	z       *zstd.Encoder
	records *gob.Encoder
	record  record
	next    int64 // the block of the file after the last run
	added   int64
	marked  bool // it replaces a damaged snapshot
}

func (r *Repository) newSaver(ctx context.Context, k *key, name string, label json.RawMessage) (*saver, error) {
	c, err := r.load(ctx, k, nil)
	if err != nil {
		return nil, err
	}
	least := 0
	if n := len(c.packs); n > mostSmall && len(c.packs[n-1-mostSmall].sums) < smallPack {
		least = smallPack
	}
	s := &saver{r: r, key: k, known: c.contents(least), packs: map[string]int{}, header: Header{Format: Format, Name: name, Key: k.id, Label: label}}
	s.marked = c.listing.damaged[Snapshot{Header: s.header}.Object()]
	s.uploads, s.ctx = errgroup.WithContext(ctx)
	s.uploads.SetLimit(2)
	if s.z, err = zstd.NewWriter(&s.body, zstd.WithEncoderConcurrency(1), zstd.WithWindowSize(bodyWindow)); err != nil {
		return nil, err
	}
	s.records = gob.NewEncoder(s.z)
	return s, nil
}

// Save stores what a source has under a name. If it fails, a repeated call stores only the blocks that are missing.
func (r *Repository) Save(ctx context.Context, with *atrest.Key, name string, label json.RawMessage, from Source) error {
	k, err := deriveKey(with)
	if err != nil {
		return err
	}
	s, err := r.newSaver(ctx, k, name, label)
	if err != nil {
		return err
	}
	return s.finish(ctx, from.Walk(s.ctx, Query{Content: true}, s))
}

func (s *saver) Entry(e *Entry) error {
	err := s.flush()
	s.record.Entry, s.next = e, 0
	return err
}

func (s *saver) Data(at int64, data []byte) error {
	for ; len(data) > 0; at += blockSize {
		block := data[:min(len(data), blockSize)]
		data = data[len(block):]
		if len(block) < blockSize {
			block = append(make([]byte, 0, blockSize), block...)[:blockSize]
		}
		where, err := s.keep(s.key.sum(block), block)
		if err == nil {
			err = s.refer(at, where)
		}
		if err != nil {
			return err
		}
	}
	return s.ctx.Err()
}

// keep stores a block, unless its content is there, and returns its place.
func (s *saver) keep(content sum, block []byte) (place, error) {
	if where, ok := s.known.find(content); ok {
		return where, nil
	}
	if s.packer == nil {
		s.packer = &packer{pack: &pack{id: newID()}, key: s.key}
	}
	where := place{s.packer.pack, len(s.packer.sums)}
	if err := s.packer.add(uint16(where.i), content, block); err != nil {
		return where, err
	}
	if s.known.add(where); !s.packer.full() {
		return where, nil
	}
	return where, s.upload()
}

func (s *saver) upload() error {
	w := s.packer
	if s.packer = nil; w == nil {
		return nil
	}
	data, err := w.finish()
	if err != nil {
		return err
	}
	s.added += w.size
	s.uploads.Go(func() error {
		err := s.r.store.Put(s.ctx, w.object, data)
		if err == nil {
			s.r.remember(w.pack)
		}
		return err
	})
	return s.ctx.Err()
}

// refer notes where the block at an offset of the current file is.
func (s *saver) refer(at int64, where place) error {
	index, ok := s.packs[where.id]
	if !ok {
		index = len(s.header.Packs)
		s.packs[where.id], s.header.Packs = index, append(s.header.Packs, where.id)
	}
	now := run{Gap: at/blockSize - s.next, Pack: index, Number: where.numbers[where.i], Count: 1}
	s.next, s.header.Size = at/blockSize+1, s.header.Size+blockSize
	if n := len(s.record.Runs); n > 0 {
		if last := &s.record.Runs[n-1]; now.Gap == 0 && last.Pack == index && int(last.Number)+last.Count == int(now.Number) {
			last.Count++
			return nil
		}
	}
	if s.record.Runs = append(s.record.Runs, now); len(s.record.Runs) < mostRuns {
		return nil
	}
	return s.flush()
}

func (s *saver) flush() error {
	if s.record.Entry == nil && len(s.record.Runs) == 0 {
		return nil
	}
	err := s.records.Encode(s.record)
	s.record = record{Runs: s.record.Runs[:0]}
	return err
}

// finish waits for the packs, and then writes the snapshot unless something has failed.
func (s *saver) finish(ctx context.Context, failed error) error {
	if failed == nil {
		failed = errors.Join(s.upload(), s.flush(), s.z.Close())
	}
	if err := cmp.Or(s.uploads.Wait(), failed); err != nil {
		return err
	}
	data, err := encodeSnapshot(s.key, s.header, s.body.Bytes())
	if err != nil {
		return err
	}
	object := Snapshot{Header: s.header}.Object()
	s.r.mu.Lock()
	maps.DeleteFunc(s.r.headers, func(o objects.Object, _ Snapshot) bool { return o.Name == object }) // a store's times are coarse
	if clear(s.r.tried); s.r.added >= 0 {                                                             // the new packs may have what a repair needs
		s.r.added += s.added + int64(len(data))
	}
	s.r.mu.Unlock()
	if err := s.r.store.Put(ctx, object, data); err != nil || !s.marked {
		return err
	}
	return s.r.store.Delete(ctx, markOf(object))
}

// Copy stores a snapshot of another repository here. It reads only the blocks whose content is missing here, and tells
// progress, which may be nil, how many bytes of the snapshot's Size are done.
func (r *Repository) Copy(ctx context.Context, with *atrest.Key, from *Repository, of Snapshot, progress func(done int64)) error {
	b, f, err := from.open(ctx, with, of)
	if err != nil {
		return err
	}
	s, err := r.newSaver(ctx, f.key, of.Name, of.Label)
	if err != nil {
		return err
	}
	sumOf := func(id string, number uint16) (sum, error) {
		w := want{id: id, number: number}
		if err := f.locate(ctx, &w); err != nil {
			return sum{}, err
		}
		return w.at.sums[w.at.i], nil
	}
	var wants []want
	var sums []sum
	buf, asked, done := make([]byte, min(of.Size, windowBlocks*blockSize)), map[sum]bool{}, int64(0)
	bring := func() error {
		err := f.fetch(s.ctx, wants)
		for i := 0; i < len(sums) && err == nil; i++ {
			_, err = s.keep(sums[i], buf[i*blockSize:][:blockSize])
		}
		wants, sums = wants[:0], sums[:0]
		if clear(asked); progress != nil && err == nil {
			progress(done)
		}
		return err
	}
	err = b.each(s.ctx, everyEntry, func(_ int64, id string, number uint16) error {
		done += blockSize
		content, err := sumOf(id, number)
		if _, has := s.known.find(content); err != nil || has || asked[content] {
			return err
		}
		asked[content] = true
		wants, sums = append(wants, want{id: id, number: number, into: buf[len(sums)*blockSize:][:blockSize]}), append(sums, content)
		if len(wants)*blockSize < len(buf) {
			return nil
		}
		return bring()
	})
	if err == nil {
		err = bring()
	}
	if err == nil {
		err = b.each(s.ctx, func(e *Entry) (bool, error) { return true, s.Entry(e) }, func(at int64, id string, number uint16) error {
			content, err := sumOf(id, number)
			if err != nil {
				return err
			}
			where, _ := s.known.find(content) // the first pass has stored it
			return s.refer(at, where)
		})
	}
	return s.finish(ctx, err)
}
