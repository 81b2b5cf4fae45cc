package repository

import (
	"bytes"
	"cmp"
	"context"
	"encoding/gob"
	"encoding/json"
	"errors"
	"maps"
	"slices"

	"github.com/klauspost/compress/zstd"
	"golang.org/x/sync/errgroup"

	"drover/internal/crypto/atrest"
)

// Each save makes a pack, of which a few blocks may stay in use for ever. When there are more than maxSmall packs of
// fewer than smallPack blocks, a save stores their blocks again, and they go with the snapshots that use them.
const (
	smallPack = 256
	maxSmall  = 128
)

// saver writes one snapshot. It is a Sink.
type saver struct {
	r       *Repository
	key     *key
	known   *table
	catalog *catalog
	least   int    // blocks in a pack that may be used
	bases   *bases // nil if no block is to be patched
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
	patched int64 // its last block with a patch
	added   int64
	marked  bool // it replaces a damaged snapshot
}

func (r *Repository) newSaver(ctx context.Context, k *key, name string, label json.RawMessage) (*saver, error) {
	c, err := r.load(ctx, k, nil)
	if err != nil {
		return nil, err
	}
	least := 0
	if n := len(c.packs); n > maxSmall && len(c.packs[n-1-maxSmall].sums) < smallPack {
		least = smallPack
	}
	s := &saver{r: r, key: k, known: c.contents(least), catalog: c, least: least, packs: map[string]int{}, header: Header{Format: Format, Name: name, Key: k.id, Label: label}}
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
	save := func(patching bool) error {
		s, err := r.newSaver(ctx, k, name, label)
		if err != nil {
			return err
		}
		if patching {
			s.bases = s.findBases()
		}
		return s.finish(ctx, from.Walk(s.ctx, Query{Content: true}, s))
	}
	if err := save(true); !errors.Is(err, errBase) {
		return err
	}
	return save(false) // without the pack that has been marked
}

func (s *saver) Entry(e *Entry) error {
	err := s.flush()
	s.record.Entry, s.next, s.patched = e, 0, 0
	if s.bases != nil {
		s.bases.left = s.bases.files[e.Path]
	}
	return err
}

func (s *saver) Data(at int64, data []byte) error {
	all := make([]piece, 0, len(data)/blockSize+1)
	for block := range slices.Chunk(data, blockSize) {
		if len(block) < blockSize {
			block = append(make([]byte, 0, blockSize), block...)[:blockSize]
		}
		all, at = append(all, piece{at: at, content: block, sum: s.key.sum(block)}), at+blockSize
	}
	if err := s.patch(all); err != nil {
		return err
	}
	for _, p := range all {
		where, err := s.keep(p.sum, p.content)
		if err == nil && p.base.pack != nil {
			err = s.refer(p.at, p.base, false)
		}
		if err == nil {
			err = s.refer(p.at, where, p.base.pack != nil)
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

// refer notes where the block at an offset of the current file is, or then its patch.
func (s *saver) refer(at int64, where place, isPatch bool) (err error) {
	index, ok := s.packs[where.id]
	if !ok {
		index = len(s.header.Packs)
		s.packs[where.id], s.header.Packs = index, append(s.header.Packs, where.id)
	}
	if isPatch {
		s.record.Patches, s.patched = append(s.record.Patches, patch{at/blockSize - s.patched, index, where.numbers[where.i]}), at/blockSize
		return nil
	}
	if max(len(s.record.Runs), len(s.record.Patches)) >= maxRuns {
		err = s.flush()
	}
	now := run{Gap: at/blockSize - s.next, Pack: index, Number: where.numbers[where.i], Count: 1}
	s.next, s.header.Size = at/blockSize+1, s.header.Size+blockSize
	if n := len(s.record.Runs); n > 0 {
		if last := &s.record.Runs[n-1]; now.Gap == 0 && last.Pack == index && int(last.Number)+last.Count == int(now.Number) {
			last.Count++
			return nil
		}
	}
	s.record.Runs = append(s.record.Runs, now)
	return err
}

func (s *saver) flush() error {
	if s.record.Entry == nil && len(s.record.Runs) == 0 {
		return nil
	}
	err := s.records.Encode(s.record)
	s.record = record{Runs: s.record.Runs[:0], Patches: s.record.Patches[:0]}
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
	maps.DeleteFunc(s.r.headers, func(o Object, _ Snapshot) bool { return o.Name == object }) // a store's times are coarse
	if clear(s.r.tried); s.r.added >= 0 {                                                     // the new packs may have what a repair needs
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
	sumOf := func(block ref) (sum, error) {
		w := want{id: block.id, number: block.number}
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
	err = b.each(s.ctx, everyEntry, func(block ref) error {
		if !block.patch {
			done += blockSize
		}
		content, err := sumOf(block)
		if _, has := s.known.find(content); err != nil || has || asked[content] {
			return err
		}
		asked[content] = true
		wants, sums = append(wants, want{id: block.id, number: block.number, into: buf[len(sums)*blockSize:][:blockSize]}), append(sums, content)
		if len(wants)*blockSize < len(buf) {
			return nil
		}
		return bring()
	})
	if err == nil {
		err = bring()
	}
	if err == nil {
		err = b.each(s.ctx, func(e *Entry) (bool, error) { return true, s.Entry(e) }, func(block ref) error {
			content, err := sumOf(block)
			if err != nil {
				return err
			}
			where, _ := s.known.find(content) // the first pass has stored it
			return s.refer(block.at, where, block.patch)
		})
	}
	return s.finish(ctx, err)
}
