package transfer

import (
	"errors"
	"os"

	"golang.org/x/sys/unix"

	"drover/internal/crypto/sealed"
	"drover/internal/errs"
)

// Store holds the target's slots in an unnamed memory file. The kernel allocates it as slots are written and frees it
// when the last holder closes it. Another process can map it (see Files). Slots that do not fit in memory spill to a
// sealed file on disk.
//
// A Store is not safe for concurrent use. Data read from it is invalid after Close.
type Store struct {
	slots  uint32
	room   Room
	swaps  bool // the host has swap
	file   *os.File
	pages  []byte        // slot n at n*PageSize, to edge; slot 0 stays empty
	edge   uint32        // highest slot that may be in memory
	spill  *sealed.Pages // the slots above edge; nil if spilling is not allowed
	cached int           // number of slots filled from the page cache
	sums   []Digest      // by slot, up to the highest written
	states []slotState   // likewise
	buf    []byte        // for runs that are not entirely in memory
}

// Room sets where a store keeps its pages. The zero value keeps all of them in memory.
type Room struct {
	// Memory is the number of slots with reserved memory. When the store needs a higher slot, it calls More with the
	// new total. It asks in steps of moreSlots, so some may stay unused, and in smaller steps after a refusal. A nil
	// More grants everything.
	Memory uint32
	More   func(slots uint32) error
	// Spill is a directory on disk. Once More refuses, all higher slots go to a sealed file there. If Spill is "", the
	// refusal ends the stream.
	Spill string
}

// The largest and smallest growth steps: 64 MiB and 256 KiB.
const (
	moreSlots   = 1 << 14
	fewestSlots = 1 << 6
)

// slotState is the state of a slot. A mapped slot is never written again, whatever the sender asks, because a
// PageWriter may have retained it.
type slotState uint8

const (
	unwritten slotState = iota
	written
	mapped
)

// NewStore reserves address space, but no memory, for the given number of slots.
func NewStore(slots uint32, room Room) (*Store, error) {
	if room.More == nil {
		room.Memory, room.Spill = slots, ""
	}
	s := &Store{slots: slots, room: room, edge: slots, swaps: hasSwap()}
	var err error
	if s.file, s.pages, err = sharedSlab("drover-store", (int(slots)+1)*PageSize); err != nil {
		return nil, errs.New(errs.Failed, "reserve a store of %d pages: %w", slots, err)
	}
	if room.Spill != "" {
		if s.spill, err = sealed.Create(room.Spill, slots); err != nil {
			s.Close()
			return nil, err
		}
	}
	return s, nil
}

// Files returns the files from which another process can read the finished store. The Store owns them. Content.Offset
// points into pages, or into spilled if it is past the end of pages. spilled is nil if spilling is not allowed.
func (s *Store) Files() (pages *os.File, spilled *sealed.Pages) { return s.file, s.spill }

// Spilled returns the number of slots written to disk.
func (s *Store) Spilled() int { return max(0, s.Used()-int(s.edge)) }

// put writes pages and their digests to the slots starting at first.
func (s *Store) put(first uint32, sums []Digest, pages []byte) error {
	for i, sum := range sums {
		slot := first + uint32(i)
		if err := s.ready(slot); err != nil {
			return err
		}
		s.sums[slot], s.states[slot] = sum, written
	}
	here := s.inMemory(first, len(sums)) * PageSize
	if err := s.toMemory(int(first)*PageSize, pages[:here]); err != nil {
		return err
	}
	return s.toDisk(first+uint32(here/PageSize), pages[here:])
}

// toDisk writes spilled slots.
func (s *Store) toDisk(first uint32, pages []byte) error {
	for ; len(pages) > 0; first, pages = first+1, pages[PageSize:] {
		if err := s.spill.Write(first-s.edge-1, pages[:PageSize]); err != nil {
			return err
		}
	}
	return nil
}

// inMemory returns how many of the n slots starting at first are in memory. The rest are spilled.
func (s *Store) inMemory(first uint32, n int) int {
	return min(n, int(s.edge)+1-min(int(first), int(s.edge)+1))
}

// toMemory writes in-memory slots through the file instead of the mapping. That avoids zeroing and a fault for each
// page, which cost a quarter of the first round's system time (BenchmarkRound/s2).
func (s *Store) toMemory(at int, pages []byte) error {
	if len(pages) == 0 {
		return nil
	}
	if _, err := s.file.WriteAt(pages, int64(at)); err != nil {
		return errs.New(errs.Failed, "keep %d pages in the store: %w", len(pages)/PageSize, err).
			WithNext("free memory on this host: the store takes as much as the service")
	}
	if s.swaps { // only pages that are mapped are locked
		_ = unix.Madvise(s.pages[at:at+len(pages)], unix.MADV_POPULATE_READ)
	}
	return nil
}

// patch writes a copy of base to slot, with the pieces that mask selects replaced in order. It returns the new page's
// digest.
func (s *Store) patch(slot, base uint32, mask uint8, pieces []byte, d *digester) (sum Digest, err error) {
	if err := s.ready(slot); err != nil {
		return sum, err
	}
	if !s.holds(base) {
		return sum, protocol("slot %d is patched from slot %d, which was never written", slot, base)
	}
	page, err := s.copyOf(base)
	if err != nil {
		return sum, err
	}
	for at := 0; at < PageSize; at, mask = at+pieceSize, mask>>1 {
		if mask&1 != 0 {
			pieces = pieces[copy(page[at:], pieces[:pieceSize]):]
		}
	}
	sum = d.of(page)
	return sum, s.put(slot, []Digest{sum}, page)
}

// copyOf copies a slot into the buffer.
func (s *Store) copyOf(slot uint32) ([]byte, error) {
	if slot > s.edge {
		return s.run(slot, 1)
	}
	page := s.buffer()[:PageSize]
	if _, err := s.file.ReadAt(page, int64(slot)*PageSize); err != nil {
		return nil, errs.New(errs.Failed, "read a page of the store: %w", err)
	}
	return page, nil
}

func (s *Store) buffer() []byte {
	if s.buf == nil {
		s.buf = make([]byte, MaxRun*PageSize)
	}
	return s.buf
}

// ready checks that a slot may be written and makes room for it. It refuses to leave gaps, so that the metadata stays
// proportional to the pages.
func (s *Store) ready(slot uint32) error {
	if slot == 0 || slot > s.slots || int(slot) > max(len(s.sums), 1) {
		return errs.New(errs.Failed, "slot %d is not one of 1 to %d, or leaves a gap: %w", slot, s.slots, ErrProtocol)
	}
	if slot > s.room.Memory && slot <= s.edge {
		if err := s.grow(slot); err != nil {
			return err
		}
	}
	for int(slot) >= len(s.sums) {
		s.sums = append(s.sums, Digest{})
		s.states = append(s.states, unwritten)
	}
	if s.states[slot] == mapped {
		return protocol("slot %d is written after it was mapped", slot)
	}
	return nil
}

// grow reserves memory for a slot, or starts to spill at that slot.
func (s *Store) grow(slot uint32) error {
	var err error
	for step := uint32(moreSlots); step >= fewestSlots; step /= 16 { // a smaller step may still fit
		want := min(s.slots, (slot+step-1)/step*step)
		if err = s.room.More(want); err == nil {
			s.room.Memory = want
			return nil
		}
	}
	if s.spill == nil || errs.KindOf(err) != errs.Refused {
		return err
	}
	s.edge = slot - 1
	if err := s.file.Truncate(int64(slot) * PageSize); err != nil { // nothing has been written beyond
		return errs.New(errs.Failed, "truncate a store's memory to %d pages: %w", s.edge, err)
	}
	return nil
}

// holds reports whether a slot has been written; slot 0 always has.
func (s *Store) holds(slot uint32) bool {
	return slot == 0 || int(slot) < len(s.states) && s.states[slot] != unwritten
}

// keep makes a written slot immutable until Close.
func (s *Store) keep(slot uint32) {
	if slot != 0 {
		s.states[slot] = mapped
	}
}

func (s *Store) digest(slot uint32) Digest {
	if slot == 0 {
		return zeroDigest
	}
	return s.sums[slot]
}

// run returns the content of n slots (at most MaxRun) starting at first. It is valid until the next call.
func (s *Store) run(first uint32, n int) ([]byte, error) {
	here := s.inMemory(first, n)
	if here == n {
		return s.pages[int(first)*PageSize:][:n*PageSize], nil
	}
	b := s.buffer()[:n*PageSize]
	if here > 0 {
		copy(b, s.pages[int(first)*PageSize:][:here*PageSize])
	}
	return b, s.spill.Read(first+uint32(here)-s.edge-1, b[here*PageSize:])
}

// page returns the content of an in-memory slot.
func (s *Store) page(slot uint32) []byte { return s.pages[int(slot)*PageSize:][:PageSize] }

// Used returns the number of written slots.
func (s *Store) Used() int { return max(0, len(s.sums)-1) }

// Close frees the memory and the disk space. It is idempotent.
func (s *Store) Close() error {
	var err error
	if s.spill != nil {
		err = s.spill.Close()
	}
	err = errors.Join(err, freeSlab(s.pages))
	if s.file != nil {
		err = errors.Join(err, s.file.Close())
	}
	s.file, s.pages, s.spill, s.sums, s.states, s.buf = nil, nil, nil, nil, nil, nil
	if err != nil {
		return errs.New(errs.Failed, "free a store: %w", err)
	}
	return nil
}
