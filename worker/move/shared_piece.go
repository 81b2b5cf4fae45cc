package move

import (
	"os"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/internal/errs"
	"drover/transfer"
)

// chunkSize is how much memory one chunk describes, in bytes.
const chunkSize = 2 << 20

// chunk holds the digests of the pages written to one part of a file. A zero digest means a zero or unwritten page.
type chunk [chunkSize / image.PageSize]transfer.Digest

// piece is one piece of shared memory.
type piece struct {
	id     uint64
	number int // of its file
	file   *os.File
	chunks map[uint64]*chunk // by offset / chunkSize
	seals  int               // applied when the file is complete
	moved  int64             // how much memory the engine moves out of the file, in bytes
}

// place writes the pages that the file does not have yet, as long as there is room for more chunks.
func (p *piece) place(addr uint64, content []transfer.Content, room *int) error {
	for _, c := range content {
		for from := 0; from < c.Pages(); {
			at := addr + uint64(from)*image.PageSize
			n := min(c.Pages()-from, int((chunkSize-at%chunkSize)/image.PageSize))
			have := p.chunks[at/chunkSize]
			if have == nil {
				if *room <= 0 {
					return nil
				}
				*room--
				have = new(chunk)
				p.chunks[at/chunkSize] = have
			}
			if err := p.update(at, have[at%chunkSize/image.PageSize:][:n], c, from); err != nil {
				return err
			}
			from += n
		}
		addr += uint64(c.Pages()) * image.PageSize
	}
	return nil
}

// update writes the pages of content, starting at index from, to addr. It skips pages whose digest is already in have,
// and updates have.
func (p *piece) update(addr uint64, have []transfer.Digest, content transfer.Content, from int) error {
	var data []byte
	for i := 0; i < len(have); {
		n := 0
		for i+n < len(have) && have[i+n] != content.Digest(from+i+n) {
			have[i+n] = content.Digest(from + i + n)
			n++
		}
		if n == 0 {
			i++
			continue
		}
		if data == nil {
			var err error
			if data, err = content.Bytes(); err != nil {
				return err
			}
		}
		if _, err := p.file.WriteAt(data[(from+i)*image.PageSize:][:n*image.PageSize], int64(addr)+int64(i)*image.PageSize); err != nil {
			return errs.New(errs.Failed, "write shared memory %d: %w", p.id, err).WithNext("free memory on this host")
		}
		i += n
	}
	return nil
}

// writer completes a piece. It is a transfer.PageWriter.
type writer struct {
	*piece
	size uint64 // a multiple of the page size
	done uint64 // the file is final up to this offset
}

// Entry writes the final content of pages.
func (w *writer) Entry(addr uint64, _ uint32, content []transfer.Content) error {
	if err := w.clearTo(addr); err != nil {
		return err
	}
	for _, c := range content {
		w.done += uint64(c.Pages()) * image.PageSize
	}
	if w.done > w.size {
		return errs.New(errs.Invalid, "page %#x of shared memory %d is beyond its end", addr, w.id)
	}
	room := 1 << 30 // no limit: final pages must be written
	return w.place(addr, content, &room)
}

// clearTo discards the stale pages between the last entry and addr.
func (w *writer) clearTo(addr uint64) error {
	if addr > w.size {
		return errs.New(errs.Invalid, "page %#x of shared memory %d is beyond its end", addr, w.id)
	}
	if len(w.chunks) > 0 && w.done < addr {
		err := unix.Fallocate(int(w.file.Fd()), unix.FALLOC_FL_PUNCH_HOLE|unix.FALLOC_FL_KEEP_SIZE, int64(w.done), int64(addr-w.done))
		if err != nil {
			return errs.New(errs.Failed, "clear shared memory %d: %w", w.id, err)
		}
	}
	w.done = addr
	return nil
}

// Hole rejects pages without content, because shared memory has no filler.
func (w *writer) Hole(addr uint64, _ uint32, _ uint64) error {
	return errs.New(errs.Invalid, "page %#x of shared memory %d came without content", addr, w.id)
}

// Close completes the file.
func (w *writer) Close() error {
	err := w.clearTo(w.size)
	if err == nil {
		err = unix.Ftruncate(int(w.file.Fd()), int64(w.size))
	}
	if err == nil && w.seals != 0 {
		_, err = unix.FcntlInt(w.file.Fd(), unix.F_ADD_SEALS, w.seals)
	}
	return errs.WrapAs(errs.Failed, err, "complete shared memory %d", w.id)
}
