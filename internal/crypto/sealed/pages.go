package sealed

import (
	"crypto/aes"
	"crypto/cipher"
	"crypto/rand"
	"encoding/binary"
	"errors"
	"os"
	"sync"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/osfile"
)

// PageSize is the size of a page, in bytes.
const PageSize = 4096

// Each page write is encrypted with AES-256-GCM, using the file's key and the write counter as the nonce. So no nonce
// repeats under one key, and a page's old content reveals nothing about its new content. A page that the disk has
// corrupted fails to decrypt.
//
// The data for decrypting is in a table in memory. The table is another unnamed file, so that both can be passed to a
// second process. Its first page holds the magic number, the capacity in pages and the key. Then follow, for each page,
// the counter of its last write (0 for none) and its tag. Numbers have 64 bits, in native byte order.
const (
	magic    = 0x64726f7665723032 // "drover02"
	keySize  = 32
	tagSize  = 16
	headSize = PageSize
	rowSize  = 8 + tagSize
	keyAt    = 16
	// maxPages bounds what a table may claim: 8 TiB.
	maxPages = 1 << 31
)

// Pages is an encrypted page file. Concurrent reads are safe while nothing is written.
type Pages struct {
	data, table *os.File
	mem         []byte // the table
	pages       uint32
	writes      uint64
	aead        cipher.AEAD
	buffers     sync.Pool // of *[PageSize + tagSize]byte
}

// Create creates a sparse, unnamed file for that many pages in dir. The kernel frees it when its last holder closes it
// or exits.
func Create(dir string, pages uint32) (*Pages, error) {
	if pages == 0 || pages > maxPages {
		return nil, errs.New(errs.Invalid, "a sealed file of %d pages", pages)
	}
	data, err := unnamed(dir)
	if err != nil {
		return nil, err
	}
	table, err := osfile.InMemory("drover-seals")
	if err != nil {
		data.Close()
		return nil, errs.New(errs.Failed, "make a table of seals: %w", err)
	}
	p := &Pages{data: data, table: table, pages: pages}
	err = table.Truncate(headSize + int64(pages)*rowSize)
	if err == nil {
		err = p.open(unix.PROT_READ | unix.PROT_WRITE)
	}
	if err == nil {
		binary.NativeEndian.PutUint64(p.mem, magic)
		binary.NativeEndian.PutUint64(p.mem[8:], uint64(pages))
		rand.Read(p.key()) // never fails (crypto/rand)
		err = p.arm()
	}
	if err != nil {
		p.Close()
		return nil, errs.New(errs.Failed, "make a table of seals: %w", err)
	}
	return p, nil
}

// unnamed opens a new file without a name.
func unnamed(dir string) (*os.File, error) {
	fd, err := unix.Open(dir, unix.O_TMPFILE|unix.O_EXCL|unix.O_RDWR|unix.O_CLOEXEC, 0o600)
	switch {
	case err == nil:
		return os.NewFile(uintptr(fd), dir), nil
	case errors.Is(err, unix.EOPNOTSUPP), errors.Is(err, unix.EISDIR):
		return nil, errs.New(errs.Unavailable, "the file system of %s makes no files without a name (O_TMPFILE): %w", dir, err).
			WithNext("name a directory on ext4, xfs or btrfs")
	}
	return nil, errs.New(errs.Failed, "make a file in %s: %w", dir, err)
}

// Check returns an error if dir cannot hold a page file or is backed by memory.
func Check(dir string) error {
	f, err := unnamed(dir)
	if err != nil {
		return err
	}
	defer f.Close()
	var fs unix.Statfs_t
	if err := unix.Fstatfs(int(f.Fd()), &fs); err != nil {
		return errs.New(errs.Failed, "look at the file system of %s: %w", dir, err)
	}
	if fs.Type == unix.TMPFS_MAGIC || fs.Type == unix.RAMFS_MAGIC {
		return errs.New(errs.Invalid, "%s is itself in memory", dir).WithNext("name a directory on a disk")
	}
	return nil
}

// Open opens another process's file and table for reading. The caller closes both.
func Open(data, table *os.File) (*Pages, error) {
	info, err := table.Stat()
	if err != nil {
		return nil, errs.New(errs.Failed, "look at a table of seals: %w", err)
	}
	rows := info.Size() - headSize
	if rows <= 0 || rows%rowSize != 0 || rows/rowSize > maxPages {
		return nil, errs.New(errs.Invalid, "a table of seals has %d bytes", info.Size())
	}
	p := &Pages{data: data, table: table, pages: uint32(rows / rowSize)}
	if err := p.open(unix.PROT_READ); err != nil {
		_ = p.Release()
		return nil, errs.New(errs.Failed, "open a table of seals: %w", err)
	}
	if binary.NativeEndian.Uint64(p.mem) != magic || binary.NativeEndian.Uint64(p.mem[8:]) != uint64(p.pages) {
		return nil, errors.Join(errs.New(errs.Invalid, "invalid table of seals"), p.Release())
	}
	return p, p.arm()
}

// open maps the table. Its first page, with the key, is not written to a swap device, and none of it to a core dump.
func (p *Pages) open(prot int) (err error) {
	size := headSize + int(p.pages)*rowSize
	if p.mem, err = unix.Mmap(int(p.table.Fd()), 0, size, prot, unix.MAP_SHARED|unix.MAP_NORESERVE); err != nil {
		return err
	}
	return errors.Join(unix.Mlock(p.mem[:headSize]), unix.Madvise(p.mem, unix.MADV_DONTDUMP))
}

func (p *Pages) key() []byte { return p.mem[keyAt : keyAt+keySize] }

func (p *Pages) arm() error {
	block, err := aes.NewCipher(p.key())
	if err != nil {
		return err
	}
	p.aead, err = cipher.NewGCM(block)
	return err
}

// Len returns the capacity in pages, which are numbered from 0.
func (p *Pages) Len() uint32 { return p.pages }

// Files returns the file and its table, for Open in another process. p still owns them.
func (p *Pages) Files() (data, table *os.File) { return p.data, p.table }

func (p *Pages) row(n uint32) []byte { return p.mem[headSize+int(n)*rowSize:][:rowSize] }

func nonce(write uint64) (n [12]byte) {
	binary.NativeEndian.PutUint64(n[4:], write)
	return n
}

// Write stores page n. After an error, page n may be unreadable.
func (p *Pages) Write(n uint32, page []byte) error {
	if n >= p.pages || len(page) != PageSize {
		return errs.New(errs.Invalid, "%d bytes for page %d of %d", len(page), n, p.pages)
	}
	p.writes++
	buf := p.buffer()
	defer p.buffers.Put(buf)
	iv := nonce(p.writes)
	p.aead.Seal(buf[:0], iv[:], page, nil)
	if _, err := p.data.WriteAt(buf[:PageSize], int64(n)*PageSize); err != nil {
		return errs.New(errs.Failed, "write to the file in %s: %w", p.data.Name(), err).WithNext("see whether its disk is full")
	}
	row := p.row(n)
	binary.NativeEndian.PutUint64(row, p.writes)
	copy(row[8:], buf[PageSize:])
	return nil
}

// Read fills buf with whole pages, starting at n. All of them must have been written.
func (p *Pages) Read(n uint32, buf []byte) error {
	count := uint64(len(buf)) / PageSize
	if len(buf)%PageSize != 0 || uint64(n)+count > uint64(p.pages) {
		return errs.New(errs.Invalid, "%d bytes of pages from %d of %d", len(buf), n, p.pages)
	}
	if _, err := p.data.ReadAt(buf, int64(n)*PageSize); err != nil {
		return errs.New(errs.Failed, "read the pages kept on a disk: %w", err)
	}
	sealed := p.buffer()
	defer p.buffers.Put(sealed)
	for ; len(buf) > 0; n, buf = n+1, buf[PageSize:] {
		row := p.row(n)
		copy(sealed[:], buf[:PageSize])
		copy(sealed[PageSize:], row[8:])
		write := binary.NativeEndian.Uint64(row)
		iv := nonce(write)
		if write == 0 {
			return errs.New(errs.Failed, "page %d was never kept on the disk", n)
		}
		if _, err := p.aead.Open(buf[:0], iv[:], sealed[:], nil); err != nil {
			return errs.New(errs.Failed, "page %d is not what was written to the disk: %w", n, err)
		}
	}
	return nil
}

func (p *Pages) buffer() *[PageSize + tagSize]byte {
	if b, ok := p.buffers.Get().(*[PageSize + tagSize]byte); ok {
		return b
	}
	return new([PageSize + tagSize]byte)
}

// Release undoes Open without closing the files. It is idempotent.
func (p *Pages) Release() error {
	if p.mem == nil {
		return nil
	}
	b := p.mem
	p.mem, p.aead = nil, nil
	return unix.Munmap(b)
}

// Close frees a file from Create. It is idempotent.
func (p *Pages) Close() error {
	if p.data == nil {
		return nil
	}
	err := errors.Join(p.Release(), p.data.Close(), p.table.Close())
	p.data = nil
	return err
}
