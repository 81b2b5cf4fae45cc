package move

import (
	"crypto/rand"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/transfer"
)

// MaxSharedPieces is the number of pieces that get a file. The engine receives all files when it starts, before the number of
// pieces is known. They must fit into one keeper message (16 descriptors) along with other descriptors.
const MaxSharedPieces = 12

// zeroName is the name that anonymous shared memory has in the images, and in /proc/PID/maps after a restore.
const zeroName = "/dev/zero"

// SharedMemory is the shared memory of one incoming tree. Its methods are used by one goroutine at a time.
type SharedMemory struct {
	// OwnIPC says that the tree has an IPC namespace of its own. Set it before Begin.
	OwnIPC bool

	ipc      *os.File   // has the tree's segments; nil if the engine makes them all
	prefix   string     // for file names in the images; must not clash with the tree's
	mu       sync.Mutex // guards files while they are made
	files    []*os.File
	pieces   map[uint64]*piece // by the ID of the Space
	like     map[uint64]likeness
	dir      string            // the image directory, once read
	readOnly map[uint64]bool   // image.ReadOnlyMemfds, loaded on demand
	given    map[uint64]string // the names of the pieces that the engine takes from files
	room     int               // how many more chunks may be placed ahead
	left     atomic.Int64      // bytes that the tree keeps after the files are closed
}

// likeness describes a piece as the images do: a memfd or a System V segment. The unused field has size 0.
type likeness struct {
	file    image.Memfd
	segment image.Segment
}

// SharedPiece is a piece of shared memory that a tree has before it moves.
type SharedPiece struct {
	ID   uint64 `json:"id"`             // of its Space
	Name string `json:"name"`           // its memfd name
	Size int64  `json:"size,omitempty"` // in bytes
}

// NewSharedMemory returns the SharedMemory of a tree. Up to ahead bytes may be placed before the tree is frozen.
func NewSharedMemory(ahead int64) *SharedMemory {
	return &SharedMemory{
		prefix: "drover-" + rand.Text() + "-", room: int(ahead/chunkSize) + MaxSharedPieces,
		pieces: map[uint64]*piece{}, given: map[uint64]string{},
	}
}

// Begin creates MaxSharedPieces empty files. A memfd cannot be renamed, so the first ones are named after pieces and the rest
// for anonymous memory. With OwnIPC, a segment's file is the segment itself.
// Call it once, before any method other than Bytes and Close.
func (m *SharedMemory) Begin(pieces []SharedPiece) error {
	pieces = distinct(pieces)
	most := MaxSharedPieces
	var segments map[uint64]*os.File
	if m.OwnIPC {
		m.ipc, segments = makeSegments(pieces[:min(len(pieces), most-1)])
		if m.ipc != nil {
			most-- // the namespace takes a descriptor too
		}
	}
	defer func() { osfile.CloseAll(slices.Collect(maps.Values(segments))) }()
	for i := range most {
		p := SharedPiece{Name: zeroName}
		file := (*os.File)(nil)
		if i < len(pieces) {
			p = pieces[i]
		}
		if _, is := p.segment(); is {
			file = segments[p.ID]
			delete(segments, p.ID)
		}
		if file == nil {
			fd, err := unix.MemfdCreate(p.Name, unix.MFD_CLOEXEC|unix.MFD_ALLOW_SEALING)
			if err != nil {
				return errs.New(errs.Failed, "make files for shared memory: %w", err)
			}
			file = os.NewFile(uintptr(fd), p.Name)
		}
		m.mu.Lock()
		m.files = append(m.files, file)
		m.mu.Unlock()
		if i < len(pieces) {
			m.piece(p.ID)
		}
	}
	return nil
}

// distinct leaves out pieces whose ID an earlier one has. A segment's id may be another piece's inode.
func distinct(pieces []SharedPiece) (all []SharedPiece) {
	for _, p := range pieces {
		if !slices.ContainsFunc(all, func(q SharedPiece) bool { return q.ID == p.ID }) {
			all = append(all, p)
		}
	}
	return all
}

// Inherit returns the files, keyed for engine.RestoreRequest.Inherit. The SharedMemory still owns them.
func (m *SharedMemory) Inherit() map[string]*os.File {
	all := map[string]*os.File{}
	for i, f := range m.files {
		all[image.MemfdKey(m.name(i))] = f
	}
	if m.ipc != nil {
		all[engine.IPC] = m.ipc
	}
	return all
}

func (m *SharedMemory) name(file int) string { return fmt.Sprintf("%s%d", m.prefix, file) }

// Bytes returns how much memory the files take. It may be called by any goroutine at any time.
func (m *SharedMemory) Bytes() int64 {
	sum := m.left.Load()
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, f := range m.files {
		sum += allocatedShared(f)
	}
	return sum
}

// allocatedShared returns how much memory a file takes: none once it is closed.
func allocatedShared(f *os.File) int64 {
	st, err := f.Stat()
	if err != nil {
		return 0
	}
	return st.Sys().(*syscall.Stat_t).Blocks * 512
}

// Close closes the files. What a tree has mapped stays.
func (m *SharedMemory) Close() {
	for id := range m.given {
		m.left.Add(max(allocatedShared(m.pieces[id].file), m.pieces[id].moved))
	}
	osfile.CloseAll(m.files)
	if m.ipc != nil {
		m.ipc.Close()
	}
}

// Place writes a piece's current pages ahead of the freeze, so that only changed ones remain to be written then. It
// skips pages for which there is no room.
func (m *SharedMemory) Place(id, addr uint64, content []transfer.Content) error {
	p := m.piece(id)
	if p == nil {
		return nil
	}
	return p.place(addr, content, &m.room)
}

// piece returns the piece with that id, creating it if a file is left. Otherwise it returns nil.
func (m *SharedMemory) piece(id uint64) *piece {
	p := m.pieces[id]
	if p == nil && len(m.pieces) < len(m.files) {
		p = &piece{id: id, number: len(m.pieces), file: m.files[len(m.pieces)], chunks: map[uint64]*chunk{}}
		m.pieces[id] = p
	}
	return p
}

// Open returns a writer that completes a piece as described by the images in dir. It returns nil if the engine cannot
// take the piece from a file or the images have not arrived; the pages must then go into the images.
func (m *SharedMemory) Open(dir string, id uint64) (transfer.PageWriter, error) {
	if m.like == nil {
		if err := m.read(dir); err != nil {
			return nil, errs.New(errs.Failed, "read which memory is shared: %w", err)
		}
	}
	p := m.piece(id)
	like := m.like[id]
	if p == nil {
		return nil, nil //nolint:nilnil // it goes another way
	}
	size := max(like.segment.Size, like.file.Size)
	fits := size > 0 && size%image.PageSize == 0 && !like.segment.Huge
	if fits && like.segment.Size == 0 {
		var err error
		if fits, err = m.become(p, like.file); err != nil {
			return nil, errs.New(errs.Failed, "prepare shared memory %d: %w", id, err)
		}
	}
	if !fits {
		return nil, p.clear()
	}
	m.given[id] = m.name(p.number)
	return &writer{piece: p, size: uint64(size)}, nil
}

func (m *SharedMemory) read(dir string) error {
	// With a user namespace, the images' owner ids are not the host's.
	if own, err := filepath.Glob(filepath.Join(dir, "userns-*.img")); err != nil || len(own) > 0 {
		return err
	}
	files, err := image.ReadMemfds(dir)
	if err != nil {
		return err
	}
	segments, err := image.ReadSegments(dir)
	if err != nil || len(files)+len(segments) == 0 {
		return err
	}
	m.dir = dir
	m.like = map[uint64]likeness{}
	for _, one := range files {
		m.like[one.ID] = likeness{file: one}
	}
	for _, one := range segments {
		if _, taken := m.like[one.ID]; taken { // CRIU numbers both kinds by their inodes
			m.like[one.ID] = likeness{}
			continue
		}
		m.like[one.ID] = likeness{segment: one}
	}
	return nil
}

// become gives a piece's file the attributes from the images, and reports whether it now equals what the engine would
// create. The engine gets a single open file description, so the tree may have at most one, with the same flags.
func (m *SharedMemory) become(p *piece, like image.Memfd) (bool, error) {
	const seals = unix.F_SEAL_SEAL | unix.F_SEAL_SHRINK | unix.F_SEAL_GROW // other seals prevent mapping
	fd := int(p.file.Fd())
	if like.Name != p.file.Name() || like.Seals&^seals != 0 || like.Huge || len(like.Open) > 1 {
		return false, nil
	}
	if like.Name != zeroName {
		if m.readOnly == nil {
			var err error
			if m.readOnly, err = image.ReadOnlyMemfds(m.dir); err != nil {
				return false, err
			}
		}
		if m.readOnly[p.id] {
			return false, nil
		}
	}
	for _, open := range like.Open {
		flags, err := unix.FcntlInt(uintptr(fd), unix.F_GETFL, 0)
		if err != nil || open.Flags != flags || open.Owned {
			return false, err
		}
		if _, err := unix.Seek(fd, open.Pos, unix.SEEK_SET); err != nil {
			return false, nil //nolint:nilerr // the engine says what is wrong with it, if it meets the same
		}
	}
	p.seals = like.Seals
	return errors.Join(unix.Fchown(fd, like.UID, like.GID), unix.Fchmod(fd, like.Mode&0o7777)) == nil, nil
}

// Finish rewrites the images in dir to refer to the completed pieces' files, and frees the other pieces. The engine
// moves System V pages out of a file that is not their segment.
func (m *SharedMemory) Finish(dir string) error {
	for id, p := range m.pieces {
		if m.given[id] == "" { // the tree no longer has it
			if err := p.clear(); err != nil {
				return err
			}
		}
	}
	files := map[uint64]string{}
	segments := map[uint64]string{}
	for id, name := range m.given {
		if m.like[id].segment.Size == 0 {
			files[id] = name
			continue
		}
		segments[id] = name
		m.pieces[id].moved = allocatedShared(m.pieces[id].file)
	}
	var err error
	if len(files) > 0 {
		err = image.RenameMemfds(dir, files)
	}
	if len(segments) > 0 {
		err = errors.Join(err, image.GiveSegments(dir, segments))
	}
	return errs.WrapAs(errs.Failed, err, "add the shared memory to the images")
}

// clear frees a piece's memory.
func (p *piece) clear() error {
	err := p.file.Truncate(0)
	return errs.WrapAs(errs.Failed, err, "free shared memory %d", p.id)
}
