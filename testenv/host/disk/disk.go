package disk

import (
	"bytes"
	"context"
	"errors"
	"io"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"strconv"
	"sync"

	"drover/internal/errs"
)

const blockSize = 4096

// image is a disk's content: its blocks by their numbers. A block that is missing is zeros. A block is never changed,
// but replaced.
type image map[int64]*[blockSize]byte

// Disk is an in-memory block device that records its history. It is safe for concurrent use.
type Disk struct {
	size int64

	mu      sync.Mutex
	base    image // when the history began
	past    []change
	history *history // of the process that serves the disk; nil before it is mounted
}

// change is a block that was written, or a flush: all that was written before it is safe.
type change struct {
	block int64 // flushed for a flush
	to    *[blockSize]byte
}

const flushed = -1

// Instant is a position in a disk's history: the number of changes since Begin.
type Instant int

// New makes a disk with an empty ext4 file system.
func New(ctx context.Context, size int64) (*Disk, error) {
	file, err := os.CreateTemp("", "drover-disk-")
	if err != nil {
		return nil, errs.New(errs.Failed, "format a disk: %w", err)
	}
	defer os.Remove(file.Name())
	defer file.Close()
	if err := file.Truncate(size); err != nil {
		return nil, errs.New(errs.Failed, "format a disk: %w", err)
	}
	format := exec.CommandContext(ctx, "mkfs.ext4", "-q", "-F", "-b", strconv.Itoa(blockSize), "-E", "lazy_itable_init=0,lazy_journal_init=0", file.Name())
	if said, err := format.CombinedOutput(); err != nil {
		return nil, errs.New(errs.Failed, "format a disk: %w: %s", err, bytes.TrimSpace(said)).WithNext("install e2fsprogs")
	}
	d := &Disk{size: size, base: image{}}
	for n := range size / blockSize {
		b := new([blockSize]byte)
		if _, err := file.ReadAt(b[:], n*blockSize); err != nil && !errors.Is(err, io.EOF) {
			return nil, errs.New(errs.Failed, "read a disk that was formatted: %w", err)
		}
		if *b != [blockSize]byte{} {
			d.base[n] = b
		}
	}
	return d, nil
}

// Begin discards the history so far.
func (d *Disk) Begin() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.base, d.past = d.contentLocked(), nil
}

// Now returns the present instant.
func (d *Disk) Now() Instant {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.catchUpLocked()
	return Instant(len(d.past))
}

// content returns what the disk has now.
func (d *Disk) content() image {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.contentLocked()
}

func (d *Disk) contentLocked() image {
	d.catchUpLocked()
	now := maps.Clone(d.base)
	now.apply(d.past, func(int) bool { return true })
	return now
}

// catchUpLocked takes in what the process that serves the disk has noted.
func (d *Disk) catchUpLocked() {
	if d.history != nil {
		d.past = append(d.past, d.history.more()...)
	}
}

// Cut returns the disk as a power cut at that instant would leave it. Flushed blocks survive. Each later write survives
// at random, because disks reorder writes.
func (d *Disk) Cut(at Instant, draws *rand.Rand) *Disk {
	d.mu.Lock()
	defer d.mu.Unlock()
	past := d.past[:at]
	safe := 0
	for n, c := range past {
		if c.block == flushed {
			safe = n
		}
	}
	left := maps.Clone(d.base)
	left.apply(past, func(n int) bool { return n < safe || draws.IntN(2) == 0 })
	return &Disk{size: d.size, base: left}
}

// apply makes those of the changes that reached the disk.
func (i image) apply(changes []change, reached func(n int) bool) {
	for n, c := range changes {
		if c.block != flushed && reached(n) {
			i[c.block] = c.to
		}
	}
}

// read fills b with what the image has from offset on.
func (i image) read(b []byte, offset int64) {
	clear(b)
	for len(b) > 0 {
		n, within := offset/blockSize, offset%blockSize
		done := min(int64(len(b)), blockSize-within)
		if has := i[n]; has != nil {
			copy(b[:done], has[within:])
		}
		b, offset = b[done:], offset+done
	}
}

// write replaces the blocks that b covers from offset on, and returns the changes.
func (i image) write(b []byte, offset int64) (changes []change) {
	for len(b) > 0 {
		n, within := offset/blockSize, offset%blockSize
		fresh := new([blockSize]byte)
		if had := i[n]; had != nil {
			*fresh = *had
		}
		done := copy(fresh[within:], b)
		i[n] = fresh
		changes = append(changes, change{n, fresh})
		b, offset = b[done:], offset+int64(done)
	}
	return changes
}
