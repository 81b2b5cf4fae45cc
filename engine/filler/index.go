package filler

import (
	"bufio"
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"iter"
	"math"
	"os"
	"slices"
	"sync"

	"golang.org/x/sys/unix"

	"drover/internal/crypto/atrest"
	"drover/internal/crypto/keyring"
	"drover/internal/crypto/sealed"
	"drover/internal/errs"
)

// Extent is a run of pages that are contiguous both in a process and in the page file.
type Extent struct {
	Addr   uint64
	Pages  uint64
	Offset uint64 // byte offset in the file, a multiple of image.PageSize; or Zeros
}

// Zeros is the Offset of zero pages, which are not stored.
const Zeros = math.MaxUint64

func (e Extent) end() uint64 { return e.Addr + e.Pages*pageSize }

// clip returns the part of e in [from, to). The two must overlap.
func (e Extent) clip(from, to uint64) Extent {
	from, to = max(from, e.Addr), min(to, e.end())
	if e.Offset != Zeros {
		e.Offset += from - e.Addr
	}
	return Extent{from, (to - from) / pageSize, e.Offset}
}

// Index locates each process's memory in the page file. Keys are pids in the tree's pid namespace, and extents are
// sorted by address.
type Index map[uint64][]Extent

// Add appends an extent, which must lie above the process's earlier extents.
func (x Index) Add(pid uint64, e Extent) {
	all := x[pid]
	if n := len(all); n > 0 && all[n-1].end() == e.Addr {
		last := &all[n-1]
		if last.Offset == Zeros && e.Offset == Zeros || last.Offset != Zeros && e.Offset == last.Offset+last.Pages*pageSize {
			last.Pages += e.Pages
			return
		}
	}
	if len(all) == cap(all) { // append would copy a long list five times over
		all = slices.Grow(all, len(all))
	}
	x[pid] = append(all, e)
}

// at splits e at a file offset.
func (e Extent) at(offset uint64) (before, beyond Extent) {
	if e.Offset == Zeros || e.Offset >= offset {
		return Extent{}, e
	}
	cut := e.Addr + min(offset-e.Offset, e.Pages*pageSize)
	return e.clip(e.Addr, cut), e.clip(cut, e.end())
}

// within yields a process's extents in [from, to), in address order.
func (x Index) within(pid, from, to uint64) iter.Seq[Extent] {
	all := x[pid]
	first, _ := slices.BinarySearchFunc(all, from, func(e Extent, addr uint64) int { return cmp.Compare(e.end(), addr+1) })
	return func(yield func(Extent) bool) {
		for _, e := range all[first:] {
			if e.Addr >= to || !yield(e.clip(from, to)) {
				return
			}
		}
	}
}

// An encoded index passes only between processes of the same drover on one host. It consists of 64-bit words in host
// byte order: the magic number, then for each process its pid, the number of extents and the extents.
const (
	indexMagic = 0x64726f7665723031 // "drover01"
	keyMagic   = 0x64726f766572306b // "drover0k"
	maxExtent  = 1 << 28            // per process: 1 TiB of single pages
)

// WriteIndex encodes an index at f's current position.
func WriteIndex(f io.Writer, x Index) error {
	w := bufio.NewWriterSize(f, 32<<10)
	var b []byte
	put := func(words ...uint64) {
		b = b[:0]
		for _, n := range words {
			b = binary.NativeEndian.AppendUint64(b, n)
		}
		_, _ = w.Write(b) // Flush reports the error
	}
	put(indexMagic)
	for pid, all := range x {
		put(pid, uint64(len(all)))
		for _, e := range all {
			put(e.Addr, e.Pages, e.Offset)
		}
	}
	return w.Flush()
}

// WriteKey writes the key of an encrypted page file. Call it before WriteIndex. An empty key writes nothing.
func WriteKey(f io.Writer, key keyring.Secret) error {
	if len(key) == 0 {
		return nil
	}
	_, err := f.Write(append(binary.NativeEndian.AppendUint64(nil, keyMagic), key...))
	return err
}

// readKey reads the output of WriteKey. It returns nil if there is no key.
func readKey(r *bufio.Reader) (*atrest.Key, error) {
	head, err := r.Peek(8 + keyring.SecretSize)
	if len(head) < 8 || binary.NativeEndian.Uint64(head) != keyMagic {
		return nil, nil //nolint:nilnil // the pages are plain
	}
	if err != nil {
		return nil, err
	}
	key, err := atrest.NewKey(bytes.Clone(head[8:]))
	_, _ = r.Discard(len(head)) // it is in the buffer
	return key, err
}

// Files holds a tree's memory in files that can be passed to another process.
type Files struct {
	Pages *os.File // serves the offsets below its size
	// Spilled and Seals form a sealed.Pages that serves the higher offsets. They are nil if nothing was spilled.
	Spilled, Seals *os.File
	Index          *os.File // read from its beginning; see WriteKey and WriteIndex
}

// FileMemory implements Memory on Files. It maps the page file unless that is encrypted.
type FileMemory struct {
	index   Index
	file    *os.File
	pages   []byte
	opened  *encrypted    // nil if the pages are plain
	spilled *sealed.Pages // nil if there are none
	uses    uses

	mu    sync.Mutex // guards spare, and the counts in uses
	spare []stretch  // pages that are no longer needed but not freed yet
}

var _ Sparing = (*FileMemory)(nil)

// OpenMemory opens the memory in f. The caller may close f.Index afterwards, and must not change the other files until
// Close. GiveBack punches holes in f.Pages if that is open for writing.
func OpenMemory(f Files) (*FileMemory, error) {
	m := &FileMemory{file: f.Pages}
	if err := m.open(f); err != nil {
		return nil, errors.Join(err, m.Close())
	}
	return m, nil
}

func (m *FileMemory) open(f Files) error {
	index := bufio.NewReaderSize(io.NewSectionReader(f.Index, 0, math.MaxInt64), 32<<10)
	key, err := readKey(index)
	if err != nil {
		return fmt.Errorf("read the key of the memory's file: %w", err)
	}
	pages := atrest.Open(f.Pages, key)
	content, err := pages.Size()
	if err != nil {
		return fmt.Errorf("look at the memory's file: %w", err)
	}
	m.uses = make(uses, content/pageSize)
	size := m.uses.bytes()
	if !pages.Plain() {
		m.opened = &encrypted{pages}
	} else if size > 0 {
		if m.pages, err = unix.Mmap(int(f.Pages.Fd()), 0, int(size), unix.PROT_READ, unix.MAP_SHARED); err != nil {
			return fmt.Errorf("map the memory's file: %w", err)
		}
	}
	if f.Spilled != nil {
		if m.spilled, err = sealed.Open(f.Spilled, f.Seals); err != nil {
			return err
		}
		size += uint64(m.spilled.Len()) * pageSize
	}
	if m.index, err = readIndex(index, size); err != nil {
		return errs.New(errs.Invalid, "read the memory's index: %w", err)
	}
	for _, all := range m.index {
		for _, e := range all {
			m.uses.add(e)
		}
	}
	return nil
}

// encrypted decrypts pages as they are filled.
type encrypted struct{ file *atrest.File }

// Read implements SealedPages.
func (e *encrypted) Read(first uint32, buf []byte) error {
	_, err := e.file.ReadAt(buf, int64(first)*pageSize)
	return err
}

func readIndex(br *bufio.Reader, size uint64) (Index, error) {
	var b [8]byte
	word := func() (uint64, error) {
		_, err := io.ReadFull(br, b[:])
		return binary.NativeEndian.Uint64(b[:]), err
	}
	if magic, err := word(); err != nil || magic != indexMagic {
		return nil, errors.New("wrong magic number")
	}
	x := Index{}
	for {
		pid, err := word()
		if errors.Is(err, io.EOF) {
			return x, nil
		}
		n, err2 := word()
		if err = errors.Join(err, err2); err != nil || n > maxExtent || x[pid] != nil {
			return nil, errors.Join(fmt.Errorf("%d extents of process %d", n, pid), err)
		}
		all, above := make([]Extent, 0, min(n, size/pageSize)), uint64(0)
		for range n {
			b, err := br.Peek(3 * 8)
			if err != nil {
				return nil, errors.New("it is torn")
			}
			order := binary.NativeEndian
			e := Extent{order.Uint64(b), order.Uint64(b[8:]), order.Uint64(b[16:])}
			_, _ = br.Discard(len(b)) // it is in the buffer
			bytes := e.Pages * pageSize
			inFile := e.Offset == Zeros || e.Offset%pageSize == 0 && e.Offset <= size && bytes <= size-e.Offset
			if e.Pages == 0 || e.Pages > math.MaxUint64/pageSize || e.Addr%pageSize != 0 || e.Addr < above || e.Addr+bytes < e.Addr || !inFile {
				return nil, fmt.Errorf("%d pages of process %d for %#x at offset %#x of %#x", e.Pages, pid, e.Addr, e.Offset, size)
			}
			above = e.end()
			all = append(all, e)
		}
		x[pid] = all
	}
}

// Runs implements Memory.
func (m *FileMemory) Runs(pid, from, to uint64) iter.Seq[Run] {
	return func(yield func(Run) bool) {
		for e := range m.index.within(pid, from, to) {
			mapped, beyond := e.at(m.uses.bytes())
			if mapped.Pages > 0 && !yield(m.run(mapped)) || beyond.Pages > 0 && !yield(m.run(beyond)) {
				return
			}
		}
	}
}

// run converts an extent to a Run. The extent must not span both files.
func (m *FileMemory) run(e Extent) Run {
	switch all := m.uses.bytes(); {
	case e.Offset == Zeros:
		return Run{Addr: e.Addr, Zero: e.Pages}
	case e.Offset < all && m.opened != nil:
		return Run{Addr: e.Addr, Sealed: Sealed{m.opened, uint32(e.Offset / pageSize), e.Pages}}
	case e.Offset < all:
		return Run{Addr: e.Addr, Data: m.pages[e.Offset : e.Offset+e.Pages*pageSize]}
	default:
		return Run{Addr: e.Addr, Sealed: Sealed{m.spilled, uint32((e.Offset - all) / pageSize), e.Pages}}
	}
}

// Close releases the mappings. It does not close the files.
func (m *FileMemory) Close() error {
	var err error
	if m.spilled != nil {
		err = m.spilled.Release()
	}
	if m.pages != nil {
		err = errors.Join(err, unix.Munmap(m.pages))
	}
	m.pages, m.spilled = nil, nil
	return err
}
