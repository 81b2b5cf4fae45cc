package track

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/linux/proc"
)

// Shared lists a tree's shared memory (anonymous mappings, memfds and SysV segments) by backing file. It includes only
// pieces that a process has mapped. Write protection in one process does not catch writes by another, so shared memory
// is always hashed, each piece once.
type Shared map[objectID]object

type objectID struct{ device, inode uint64 }

// object locates one mapping of a piece.
type object struct {
	pid        int
	start, end uint64
	later      bool // read it after the dump: the engine or a device may write to it during the freeze
}

// FindShared collects a tree's shared memory. It skips processes that exit meanwhile.
func FindShared(t engine.Tree) Shared {
	all := Shared{}
	for _, pid := range proc.Tree(t.Pid, t.Cgroup) {
		all.addOf(pid)
	}
	return all
}

// addOf adds the pieces that a process maps, unless it has ended.
func (s Shared) addOf(pid int) {
	if maps, err := (&process{pid: pid}).maps(); err == nil {
		s.add(pid, maps)
	}
}

// Seeker opens the shared memory of a frozen tree. It reads the mappings of only as many processes as that takes, and of
// each once. It is not safe for concurrent use.
type Seeker struct {
	unread []int
	found  Shared
}

// Seek returns the Seeker of a frozen tree.
func Seek(t engine.Tree) *Seeker { return &Seeker{proc.Tree(t.Pid, t.Cgroup), Shared{}} }

// Open is like Shared.Open.
func (s *Seeker) Open(device, inode uint64) (*os.File, error) {
	for _, has := s.found[objectID{device, inode}]; !has && s.readNext(); {
		_, has = s.found[objectID{device, inode}]
	}
	return s.found.Open(device, inode)
}

// openSpace opens the piece that has an ID in the images.
func (s *Seeker) openSpace(id uint64) (*os.File, error) {
	for {
		for known, piece := range s.found {
			if known.inode == id {
				return piece.open()
			}
		}
		if !s.readNext() {
			return nil, engine.ErrGone
		}
	}
}

// readNext adds the pieces of another process, and reports whether there was one.
func (s *Seeker) readNext() bool {
	if len(s.unread) == 0 {
		return false
	}
	s.found.addOf(s.unread[0])
	s.unread = s.unread[1:]
	return true
}

// Piece identifies a shared memory object. Name is the kernel's name, or for a memfd the name it was created with.
type Piece struct {
	ID   uint64 // of its Space
	Name string
	Size int64 // in bytes
}

// Pieces lists all pieces, the largest first. One that is unmapped meanwhile is left out.
func (s Shared) Pieces() (all []Piece) {
	for id, at := range s {
		name, err := os.Readlink(at.path())
		st, err2 := os.Stat(at.path())
		if err != nil || err2 != nil {
			continue
		}
		all = append(all, Piece{id.inode, strings.TrimPrefix(strings.TrimSuffix(name, " (deleted)"), "/memfd:"), st.Size()})
	}
	slices.SortFunc(all, func(a, b Piece) int {
		return cmp.Or(cmp.Compare(b.Size, a.Size), cmp.Compare(a.ID, b.ID))
	})
	return all
}

// Open opens a piece for reading, as Still does. It returns os.ErrNotExist if the file is not one of the pieces.
func (s Shared) Open(device, inode uint64) (*os.File, error) {
	piece, has := s[objectID{device, inode}]
	if !has {
		return nil, os.ErrNotExist
	}
	return piece.open()
}

func (s Shared) add(pid int, maps []mapping) {
	asynchronous := slices.ContainsFunc(maps, func(m mapping) bool { return strings.HasPrefix(m.name, "/[aio]") })
	for _, m := range maps {
		if !m.private() && m.dumped() {
			id := objectID{m.device, m.inode}
			s[id] = object{pid, m.start, m.end, asynchronous || s[id].later || strings.Contains(m.perm, "x")}
		}
	}
}

// open opens the whole piece for reading.
func (o object) open() (*os.File, error) { return os.Open(o.path()) }

func (o object) path() string { return fmt.Sprintf("/proc/%d/map_files/%x-%x", o.pid, o.start, o.end) }

// hash hashes all pieces. Addresses are file offsets, and the space ID is the inode, as in CRIU.
func (s Shared) hash(ctx context.Context, pass *pass) error {
	private := pass.stats.Scanned
	defer func() { pass.stats.Shared = pass.stats.Scanned - private }()
	for id, at := range s {
		f, err := at.open()
		if err != nil {
			continue // unmapped meanwhile, or the kernel denies access
		}
		err = hashPiece(ctx, f, id.inode, pass)
		f.Close()
		if err != nil {
			return err
		}
	}
	return nil
}

// hashPiece hashes a piece that the running tree may write to.
func hashPiece(ctx context.Context, f *os.File, inode uint64, pass *pass) error {
	return hashWith(ctx, f, inode, pass, 1)
}

// readerOf adapts a memory file for pass.read.
func readerOf(f *os.File) func(addr uint64, b []byte) func(page int) bool {
	return func(addr uint64, b []byte) func(int) bool {
		n, _ := f.ReadAt(b, int64(addr))
		clear(b[n:]) // the last page is zero past the end of the file
		return func(page int) bool { return page*image.PageSize < n }
	}
}

const (
	// hashBlock is how many bytes of a piece a goroutine hashes at a time.
	hashBlock = 64 * image.PageSize
	// stillHashers limits the goroutines that hash a piece of a frozen tree.
	stillHashers = 4
)

// hashStill hashes a piece of a frozen tree. It works in parallel to shorten the blackout.
func hashStill(ctx context.Context, f *os.File, inode uint64, pass *pass) error {
	return hashWith(ctx, f, inode, pass, min(stillHashers, runtime.GOMAXPROCS(0)))
}

// hashWith hashes a piece through a mapping, on the given number of goroutines. Only changed pages are copied.
func hashWith(ctx context.Context, f *os.File, inode uint64, pass *pass, hashers int) error {
	pass.begin(image.Space{Kind: image.Shmem, ID: inode})
	var blocks []image.Range
	if err := eachExtent(f, func(start, end uint64) error {
		for ; start < end; start += hashBlock {
			blocks = append(blocks, image.Range{Start: start, End: min(end, start+hashBlock)})
		}
		return nil
	}); err != nil {
		return err
	}
	sums := make([][]sum, len(blocks)) // nil for a block that is not mapped
	view := pass.view(f, blocks)
	if view != nil && len(pass.old.addrs) == 0 { // first pass: map the pages in for later passes
		for _, r := range blocks {
			view.Touch(int64(r.Start), int64(r.End))
		}
	} else if view != nil {
		var next atomic.Int64
		var all sync.WaitGroup
		for range hashers {
			all.Go(func() {
				for i := next.Add(1) - 1; i < int64(len(blocks)) && ctx.Err() == nil; i = next.Add(1) - 1 {
					found := make([]sum, 0, hashBlock/image.PageSize)
					if view.View(int64(blocks[i].Start), int64(blocks[i].End), func(b []byte) {
						for page := range slices.Chunk(b, image.PageSize) {
							found = append(found, pass.sum(pass.space, page))
						}
					}) {
						sums[i] = found
					}
				}
			})
		}
		all.Wait()
	}
	for i, r := range blocks {
		if err := pass.compareSums(ctx, r.Start, r.End, sums[i], readerOf(f)); err != nil {
			return err
		}
	}
	return ctx.Err()
}

// Pages returns the populated ranges of a memory file, sorted by offset.
func Pages(f *os.File) (all []image.Range, err error) {
	err = eachExtent(f, func(start, end uint64) error {
		all = append(all, image.Range{Start: start, End: end})
		return nil
	})
	return all, err
}

// eachExtent calls use with each populated range of a memory file.
func eachExtent(f *os.File, use func(start, end uint64) error) error {
	for at := int64(0); ; {
		data, err := unix.Seek(int(f.Fd()), at, unix.SEEK_DATA)
		if errors.Is(err, unix.ENXIO) {
			return nil // no more
		}
		if err != nil {
			return fmt.Errorf("find the pages of %s: %w", f.Name(), err)
		}
		end, err := unix.Seek(int(f.Fd()), data, unix.SEEK_HOLE)
		if err != nil {
			return fmt.Errorf("find the pages of %s: %w", f.Name(), err)
		}
		end = (end + image.PageSize - 1) / image.PageSize * image.PageSize
		if err := use(uint64(data), uint64(end)); err != nil {
			return err
		}
		at = end
	}
}
