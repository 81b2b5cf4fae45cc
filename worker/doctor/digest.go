package doctor

import (
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"io"
	"os"
	"runtime"
	"slices"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// This file hashes files so that hosts can compare them. A Cache reads files in parallel and in pieces, within a
// time limit. The next call continues with a large file where the last one stopped, and unchanged files are not read
// again.

const (
	// pieceSize affects the digest, so it must be the same on all hosts.
	pieceSize = 16 << 20
	// atOnce is how many files are open at the same time.
	atOnce = 32
	// maxKnown bounds the files that a DigestCache remembers.
	maxKnown = 100_000
	// settled is more than the coarsest clock that a file system stamps changes with.
	settled = time.Second
)

// digestedFile is a file to digest.
type digestedFile struct {
	Size int64 // small ones are read first
	Open func() (*os.File, error)
}

// digestSum is the result for one file.
type digestSum struct {
	Digest string // hex; "" unless the file was read to its end
	Left   int64  // bytes that are still to be read
	Err    error  // why it cannot be read, or that it changed meanwhile
}

// DigestCache remembers what was read of files, by their inodes and times. It may be used by several goroutines.
type DigestCache struct {
	readers chan struct{} // bounds the pieces that are read at once: half of the CPUs stay free
	mu      sync.Mutex
	known   map[identity]*pieces
}

// NewDigestCache returns an empty DigestCache.
func NewDigestCache() *DigestCache {
	return &DigestCache{readers: make(chan struct{}, max(1, runtime.NumCPU()/2)), known: map[identity]*pieces{}}
}

// identity changes with a file's content, except for writes through a mapping that began before the file was read.
type identity struct {
	device, inode       uint64
	size, mtime, change int64
}

func identify(f *os.File) (identity, error) {
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil {
		return identity{}, err
	}
	if st.Mode&unix.S_IFMT != unix.S_IFREG {
		return identity{}, errs.New(errs.Invalid, "%s is no regular file", f.Name())
	}
	return identity{st.Dev, st.Ino, st.Size, unix.TimespecToNsec(st.Mtim), unix.TimespecToNsec(st.Ctim)}, nil
}

// pieces are the digests of a file's pieces, by their number.
type pieces struct {
	mu   sync.Mutex
	sums map[int64][sha256.Size]byte
}

// sums hashes files until all are done or within has passed, and returns the result so far for each.
func (c *DigestCache) sums(ctx context.Context, files []digestedFile, within time.Duration) []digestSum {
	ctx, cancel := context.WithTimeout(ctx, within)
	defer cancel()
	sums := make([]digestSum, len(files))
	order := make([]int, len(files))
	for i := range files {
		order[i] = i
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(files[a].Size, files[b].Size) })
	var g errgroup.Group
	g.SetLimit(atOnce)
	for _, i := range order {
		g.Go(func() error {
			sums[i] = c.sum(ctx, files[i])
			return nil
		})
	}
	_ = g.Wait() // each file has its own error
	return sums
}

func (c *DigestCache) sum(ctx context.Context, file digestedFile) digestSum {
	f, err := file.Open()
	if err != nil {
		return digestSum{Err: err}
	}
	defer f.Close()
	id, err := identify(f)
	if err != nil {
		return digestSum{Err: err}
	}
	p := c.of(id)
	if err := c.read(ctx, f, id, p); err != nil {
		return digestSum{Err: err}
	}
	now, err := identify(f)
	if err == nil && now != id {
		err = errs.New(errs.Conflict, "it changed while it was read")
	}
	if err != nil || time.Since(time.Unix(0, id.change)).Abs() < settled {
		c.forget(id) // a later change could bear the same time
	}
	if err != nil {
		return digestSum{Err: err}
	}
	return p.sum(id.size)
}

// read reads the pieces that are not known, until ctx is done.
func (c *DigestCache) read(ctx context.Context, f *os.File, id identity, p *pieces) error {
	// A leased file is read through its holder's open file description, on which the advice would stay.
	if lease, _ := unix.FcntlInt(f.Fd(), unix.F_GETLEASE, 0); lease != unix.F_WRLCK {
		_ = unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_NOREUSE) // it must not push out of the page cache what the host's programs use
	}
	var g errgroup.Group
	g.SetLimit(cap(c.readers))
	for n := int64(0); n*pieceSize < id.size; n++ {
		if p.has(n) {
			continue
		}
		if !c.begin(ctx) {
			break
		}
		g.Go(func() error {
			defer func() { <-c.readers }()
			sum, err := digestPiece(f, n*pieceSize, min(pieceSize, id.size-n*pieceSize))
			if err == nil {
				p.put(n, sum)
			}
			return err
		})
	}
	return g.Wait()
}

// begin waits until another piece may be read; false if ctx is done before.
func (c *DigestCache) begin(ctx context.Context) bool {
	if ctx.Err() != nil {
		return false
	}
	select {
	case c.readers <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func digestPiece(f io.ReaderAt, offset, size int64) (sum [sha256.Size]byte, err error) {
	h := sha256.New()
	buffer := make([]byte, min(size, 1<<20))
	if _, err := io.CopyBuffer(h, io.NewSectionReader(f, offset, size), buffer); err != nil {
		return sum, err
	}
	return [sha256.Size]byte(h.Sum(nil)), nil
}

func (c *DigestCache) of(id identity) *pieces {
	c.mu.Lock()
	defer c.mu.Unlock()
	p := c.known[id]
	if p == nil {
		if len(c.known) >= maxKnown {
			clear(c.known)
		}
		p = &pieces{sums: map[int64][sha256.Size]byte{}}
		c.known[id] = p
	}
	return p
}

func (c *DigestCache) forget(id identity) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.known, id)
}

func (p *pieces) has(n int64) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	_, ok := p.sums[n]
	return ok
}

func (p *pieces) put(n int64, sum [sha256.Size]byte) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.sums[n] = sum
}

// sum returns the digest of the pieces' digests, or else the bytes left to read.
func (p *pieces) sum(size int64) digestSum {
	p.mu.Lock()
	defer p.mu.Unlock()
	whole, left := sha256.New(), size
	for n := int64(0); n*pieceSize < size; n++ {
		sum, ok := p.sums[n]
		if !ok {
			continue
		}
		whole.Write(sum[:])
		left -= min(pieceSize, size-n*pieceSize)
	}
	if left > 0 {
		return digestSum{Left: left}
	}
	return digestSum{Digest: hex.EncodeToString(whole.Sum(nil))}
}
