package transfer

import (
	"context"
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// Kept is the page cache of a tree that left this host or whose move here failed. It lives in an unnamed memory file
// until Close or process exit.
//
// Its content is not trusted. A store copies the pages and computes their digests from the copy, so another holder of
// the file cannot affect a stream.
type Kept struct {
	file  *os.File
	first int64 // offset of the first page
	pages int
}

// Pages returns the number of cached pages, at most MostKept. A nil *Kept has none.
func (k *Kept) Pages() int {
	if k == nil {
		return 0
	}
	return k.pages
}

// Close frees the memory. It is idempotent.
func (k *Kept) Close() error {
	if k.file == nil {
		return nil
	}
	err := k.file.Close()
	k.file, k.pages = nil, 0
	return err
}

// CloseAndKeep closes the Receiver and returns the store's in-memory pages as a page cache, or nil if there are none.
// The store's files must not be handed out afterwards.
func (r *Receiver) CloseAndKeep() (*Kept, error) {
	err := r.Stop()
	r.applying.Lock()
	defer r.applying.Unlock()
	var kept *Kept
	if s := r.applier.store; s != nil && s.file != nil {
		if n := min(s.Used(), int(s.edge), MostKept); n > 0 {
			kept, s.file = &Kept{file: s.file, first: PageSize, pages: n}, nil
		}
	}
	return kept, errors.Join(err, r.applier.close())
}

// Stock copies cached pages into the slots from 1 on and returns their number. It stops when the store's reserved
// memory is full or ctx is done. After an error, the pages copied so far remain usable. Stock closes kept. Call it
// before any other write.
func (s *Store) Stock(ctx context.Context, kept *Kept) (pages int, err error) {
	defer func() { err = errors.Join(err, kept.Close()) }()
	most := min(kept.pages, int(s.slots), int(s.room.Memory))
	for s.cached < most && ctx.Err() == nil {
		b := s.buffer()[:min(MaxRun, most-s.cached)*PageSize]
		from := kept.first + int64(s.cached)*PageSize
		if _, err := kept.file.ReadAt(b, from); err != nil {
			return s.cached, errs.New(errs.Failed, "read the page cache: %w", err)
		}
		if err := s.toMemory((s.cached+1)*PageSize, b); err != nil {
			return s.cached, err
		}
		// Free the source, so that the pages do not take memory twice. If this fails, Close frees it.
		_ = unix.Fallocate(int(kept.file.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, from, int64(len(b)))
		s.cached += len(b) / PageSize
		for len(s.sums) <= s.cached {
			s.sums, s.states = append(s.sums, Digest{}), append(s.states, written)
		}
	}
	return s.cached, nil
}

// Keeping builds a page cache from a departing tree, without duplicates. It is not safe for concurrent use.
type Keeping struct {
	store  *Store
	table  *pageTable // indexes the store
	digest *digester  // under a key of its own
	pages  uint64     // added
	fresh  []byte
	sums   []Digest
}

// NewKeeping returns a Keeping for at most that many pages, within room. It ignores Room.Spill. When it is full, Add
// returns ErrSlots or the error of Room.More.
func NewKeeping(most uint32, room Room) (*Keeping, error) {
	room.Spill, most = "", min(most, MostKept)
	k := &Keeping{}
	var err error
	if k.digest, err = newDigester(newKey()); err != nil {
		return nil, err
	}
	if k.table, err = newPageTable(most); err != nil {
		return nil, err
	}
	if k.store, err = NewStore(most, room); err != nil {
		return nil, errors.Join(err, k.table.close())
	}
	return k, nil
}

// Add caches up to MaxRun pages. An error does not affect the pages added before.
func (k *Keeping) Add(pages []byte) error {
	k.fresh, k.sums = k.fresh[:0], k.sums[:0]
	first := k.table.next
	var full error
	for at := 0; at < len(pages); at += PageSize {
		page := pages[at : at+PageSize]
		sum := k.digest.page(page)
		// Every page has an address of its own, so that no slot is ever emptied.
		h, err := k.table.hold(Space{}, k.pages*PageSize, sum)
		if err != nil {
			full = err
			break
		}
		if k.pages++; h.put {
			k.fresh, k.sums = append(k.fresh, page...), append(k.sums, sum)
		}
	}
	if len(k.sums) == 0 {
		return full
	}
	return errors.Join(k.store.put(first, k.sums, k.fresh), full)
}

// Close returns the finished cache, or nil if it is empty.
func (k *Keeping) Close() (kept *Kept, err error) {
	if n := k.store.Used(); n > 0 {
		kept, k.store.file = &Kept{file: k.store.file, first: PageSize, pages: n}, nil
	}
	return kept, errors.Join(k.store.Close(), k.table.close())
}
