package image

import (
	"bufio"
	"encoding/binary"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"

	"drover/internal/linux/osfile"
)

// Magic numbers of CRIU's images (criu/include/magic.h).
const (
	magicCommon  = 0x54564319
	magicPagemap = 0x56084025
)

// PagemapName returns the name of a space's pagemap file.
func PagemapName(s Space) string {
	if s.Kind == Shmem {
		return fmt.Sprintf("pagemap-shmem-%d.img", s.ID)
	}
	return fmt.Sprintf("pagemap-%d.img", s.ID)
}

// PagesName returns the name of the page file with that ID.
func PagesName(id uint32) string { return fmt.Sprintf("pages-%d.img", id) }

// PagemapWriter writes the pagemap and the pages of one space as CRIU 4.2 does. Not safe for concurrent use.
type PagemapWriter struct {
	entryWriter
	pages *os.File
	pw    *bufio.Writer // nil before the first page, and after Close
}

// entry is a pagemap entry (images/pagemap.proto).
type entry struct {
	addr  uint64
	pages uint64
	flags uint32
}

// NewPagemapWriter creates the pagemap and the page file of a space in dir, with mode 0600. pagesID must be unique in
// the directory and above 0.
func NewPagemapWriter(dir string, s Space, pagesID uint32) (*PagemapWriter, error) {
	e, err := create(filepath.Join(dir, PagemapName(s)))
	if err != nil {
		return nil, err
	}
	p, err := create(filepath.Join(dir, PagesName(pagesID)))
	if err != nil {
		return nil, errors.Join(err, e.Close())
	}
	return &PagemapWriter{entryWriter: newEntryWriter(e, pagesID), pages: p}, nil
}

// pageBuffers spares a freeze one buffer for each of many processes.
var pageBuffers = sync.Pool{New: func() any { return bufio.NewWriterSize(nil, 64<<10) }}

func create(path string) (*os.File, error) {
	return osfile.OpenPlain(path, os.O_CREATE|os.O_EXCL|os.O_WRONLY, 0o600)
}

// Run appends present pages. data must be a multiple of PageSize long, and addresses must increase from call to call.
func (w *PagemapWriter) Run(addr uint64, flags uint32, data []byte) error {
	if err := w.add(addr, flags, uint64(len(data)/PageSize)); err != nil {
		return err
	}
	if w.pw == nil {
		w.pw, _ = pageBuffers.Get().(*bufio.Writer)
		w.pw.Reset(w.pages)
	}
	_, err := w.pw.Write(data)
	return err
}

// Hole appends an entry without data.
func (w *PagemapWriter) Hole(addr uint64, flags uint32, n uint64) error { return w.add(addr, flags, n) }

// Close flushes and closes both files. It returns the first write error.
func (w *PagemapWriter) Close() error {
	var err error
	if w.pw != nil {
		err = w.pw.Flush()
		pageBuffers.Put(w.pw)
		w.pw = nil
	}
	return errors.Join(w.close(), err, w.pages.Close())
}

// ErrOrder means that a PagemapWriter got pages out of address order.
var ErrOrder = errors.New("pages out of order")

// entryWriter writes a pagemap file.
type entryWriter struct {
	entries *os.File
	ew      *bufio.Writer
	last    entry
}

func newEntryWriter(f *os.File, pagesID uint32) entryWriter {
	w := entryWriter{entries: f, ew: bufio.NewWriter(f)}
	var magic [8]byte
	binary.LittleEndian.PutUint32(magic[:], magicCommon)
	binary.LittleEndian.PutUint32(magic[4:], magicPagemap)
	w.ew.Write(magic[:])
	w.record(1, uint64(pagesID))
	return w
}

// add appends an entry, or merges it into the previous one if they are adjacent and have the same flags.
func (w *entryWriter) add(addr uint64, flags uint32, n uint64) error {
	if w.last.pages > 0 && addr < w.last.addr+w.last.pages*PageSize {
		return fmt.Errorf("page %#x after %#x: %w", addr, w.last.addr, ErrOrder)
	}
	if w.last.pages > 0 && w.last.flags == flags && addr == w.last.addr+w.last.pages*PageSize {
		w.last.pages += n
		return nil
	}
	w.flush()
	w.last = entry{addr, n, flags}
	return nil
}

// flush writes the pending entry. Its fields are vaddr (1), the old 32-bit count (2; required, always 0), flags (4) and
// count (5).
func (w *entryWriter) flush() {
	if w.last.pages > 0 {
		w.record(1, w.last.addr, 2, 0, 4, uint64(w.last.flags), 5, w.last.pages)
	}
}

// record appends a length-prefixed protobuf message of varint fields, given as pairs of number and value.
func (w *entryWriter) record(fields ...uint64) {
	b := append(w.ew.AvailableBuffer(), 0, 0, 0, 0)
	for i := 0; i < len(fields); i += 2 {
		b = append(b, byte(fields[i]<<3))
		b = binary.AppendUvarint(b, fields[i+1])
	}
	binary.LittleEndian.PutUint32(b, uint32(len(b)-4))
	w.ew.Write(b)
}

// close writes the remaining data and returns the first write error.
func (w *entryWriter) close() error {
	w.flush()
	return errors.Join(w.ew.Flush(), w.entries.Close())
}
