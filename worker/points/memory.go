package points

import (
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"slices"

	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"drover/engine/filler"
	"drover/engine/image"
	"drover/internal/crypto/atrest"
	"drover/internal/crypto/blocksum"
	"drover/worker/files/mirror"
)

// A point stores a tree's memory in one sparse file. Each GiB of a space's addresses that has memory (a Part) gets a 1
// GiB slot, in which pages keep their offsets.
const (
	part  = 1 << 30
	group = 512 // pages whose digests are kept together
	pages = "pages"
)

// Part maps one GiB of a space to its slot in the memory file.
type Part struct {
	Kind   image.SpaceKind `json:"kind"`
	ID     uint64          `json:"id"`
	Number uint64          `json:"number"` // the address in GiB
	Place  int             `json:"place"`  // the slot, from 0
}

// Memory tracks the digests of the pages that the copies have, and sends those that differ. It is not safe for
// concurrent use.
type Memory struct {
	digests *blocksum.Summer
	zeros   blocksum.Sum
	parts   map[partID]*held
	places  []bool // which are taken
	out     *mirror.Steps
	open    bool           // out takes changes of the file
	begun   bool           // the copies have the file
	now     []blocksum.Sum // scratch of put
}

type partID struct {
	space image.Space
	n     uint64 // the address in GiB
}

// held is what the copies have of a part.
type held struct {
	sums
	place int
}

// sums are the digests of a part's pages, by group. The zero sum stands for a page that the copies do not have.
type sums map[int]*[group]blocksum.Sum

// NewMemory returns a Memory whose copies are empty.
func NewMemory() *Memory {
	m := &Memory{digests: blocksum.New(blocksum.Best(), blocksum.NewKey()), parts: map[partID]*held{}}
	m.zeros = m.digests.Sum(make([]byte, image.PageSize))
	return m
}

// Begin starts a pass that writes to out.
func (m *Memory) Begin(out io.Writer) (err error) {
	m.open = false
	m.out, err = mirror.NewSteps(out, memory)
	return err
}

// End ends the pass.
func (m *Memory) End() error { return m.out.End() }

// Put brings pages of a space up to date.
func (m *Memory) Put(s image.Space, addr uint64, data []byte) error {
	for len(data) > 0 {
		at := addr % part
		n := min(uint64(len(data)), part-at)
		if err := m.put(partID{s, addr / part}, int(at/image.PageSize), data[:n]); err != nil {
			return err
		}
		addr, data = addr+n, data[n:]
	}
	return nil
}

// put brings pages of a part up to date, from that one on.
func (m *Memory) put(p partID, first int, data []byte) error {
	known := m.parts[p]
	if known == nil {
		known = &held{sums{}, m.place()}
		m.parts[p], m.open = known, false
		if err := m.file(); err != nil { // it may have to grow
			return err
		}
	}
	m.now = m.now[:0]
	for page := data; len(page) > 0; page = page[image.PageSize:] {
		m.now = append(m.now, m.digests.Sum(page[:image.PageSize]))
	}
	const most = mirror.MostData / image.PageSize
	for i := 0; i < len(m.now); {
		s, n := m.step(known.of(first+i), m.now[i]), 1
		for i+n < len(m.now) && n < most && m.step(known.of(first+i+n), m.now[i+n]) == s {
			n++
		}
		if err := m.do(known.place, s, first+i, data[i*image.PageSize:][:n*image.PageSize]); err != nil {
			return err
		}
		for end := i + n; i < end; i++ {
			known.set(first+i, m.now[i])
		}
	}
	return nil
}

// step says what has to be done so that the copies have a page.
type step int

const (
	nothing step = iota
	write
	punch
)

// step compares the digest of a page with that of what the copies have there.
func (m *Memory) step(has, now blocksum.Sum) step {
	switch {
	case now == has, now == m.zeros && has == blocksum.Sum{}:
		return nothing
	case now == m.zeros:
		return punch
	}
	return write
}

func (m *Memory) do(place int, s step, page int, data []byte) error {
	if s == nothing {
		return nil
	}
	if err := m.file(); err != nil {
		return err
	}
	at := int64(place)*part + int64(page)*image.PageSize
	if s == punch {
		return m.out.Hole(at, int64(len(data)))
	}
	return m.out.Data(at, data)
}

// file selects the memory file for the following changes.
func (m *Memory) file() error {
	if m.open {
		return nil
	}
	isNew := !m.begun
	m.open, m.begun = true, true
	return m.out.File(pages, int64(len(m.places))*part, isNew)
}

// place takes a place in the file.
func (m *Memory) place() int {
	i := slices.Index(m.places, false)
	if i < 0 {
		i = len(m.places)
		m.places = append(m.places, false)
	}
	m.places[i] = true
	return i
}

// Parts lists the parts that have a place.
func (m *Memory) Parts() (all []Part) {
	for p, h := range m.parts {
		all = append(all, Part{p.space.Kind, p.space.ID, p.n, h.place})
	}
	slices.SortFunc(all, func(a, b Part) int { return cmp.Compare(a.Place, b.Place) })
	return all
}

// of returns the digest of a page, zero for one that the copies do not have.
func (s sums) of(page int) blocksum.Sum {
	if g := s[page/group]; g != nil {
		return g[page%group]
	}
	return blocksum.Sum{}
}

// set notes the digest of a page that the copies have now.
func (s sums) set(page int, sum blocksum.Sum) {
	if s[page/group] == nil {
		s[page/group] = new([group]blocksum.Sum)
	}
	s[page/group][page%group] = sum
}

// Trim removes from the copies the memory that is not listed in has.
func (m *Memory) Trim(has map[image.Space][]image.Entry) error {
	for p, known := range m.parts {
		there := groupsOf(has[p.space], p.n)
		for g := range known.sums {
			if there[g] {
				continue
			}
			if err := m.do(known.place, punch, g*group, make([]byte, group*image.PageSize)); err != nil {
				return err
			}
			delete(known.sums, g)
		}
		if len(there) == 0 {
			m.places[known.place] = false
			delete(m.parts, p)
		}
	}
	return nil
}

// groupsOf returns the groups of a part in which a space has pages.
func groupsOf(entries []image.Entry, n uint64) map[int]bool {
	there := map[int]bool{}
	start, end := n*part, (n+1)*part
	for _, e := range entries {
		for at := max(e.Addr, start); at < min(e.End(), end); at = (at/(group*image.PageSize) + 1) * group * image.PageSize {
			there[int((at-start)/(group*image.PageSize))] = true
		}
	}
	return there
}

// reader reads the memory of a point.
type reader struct {
	file   *atrest.File // nil if the tree had none
	places map[partID]int
}

func openMemory(k Kept) (*reader, error) {
	r := &reader{places: map[partID]int{}}
	for _, p := range k.Parts {
		r.places[partID{image.Space{Kind: p.Kind, ID: p.ID}, p.Number}] = p.Place
	}
	f, err := k.OpenPages()
	if errors.Is(err, fs.ErrNotExist) && len(k.Parts) == 0 {
		return r, nil
	}
	if err == nil {
		r.file = atrest.Open(f, k.Key)
	}
	return r, err
}

// Kept is a stored point's memory.
type Kept struct {
	Dir   string // of the point
	Key   *atrest.Key
	Parts []Part
}

// OpenPages opens the memory file for reading.
func (k Kept) OpenPages() (*os.File, error) { return os.Open(filepath.Join(k.Dir, memoryDir, pages)) }

// offset returns where a page is in the file; pages of zeros may have no place.
func (r *reader) offset(s image.Space, addr uint64) (at uint64, ok bool) {
	place, ok := r.places[partID{s, addr / part}]
	return uint64(place)*part + addr%part, ok
}

// read fills buf with pages of a space, which do not leave a part.
func (r *reader) read(s image.Space, addr uint64, buf []byte) error {
	at, ok := r.offset(s, addr)
	if !ok {
		clear(buf)
		return nil
	}
	_, err := r.file.ReadAt(buf, int64(at))
	return err
}

func (r *reader) close() {
	if r.file != nil {
		r.file.OS().Close()
	}
}

// Index returns the file offsets of the pages that a filler can supply: private memory that CRIU did not dump. dir
// holds the images.
func (k Kept) Index(dir string) (filler.Index, error) {
	r, err := openMemory(k)
	if err != nil {
		return nil, err
	}
	defer r.close()
	spaces, err := image.Spaces(dir)
	if err != nil {
		return nil, err
	}
	index := filler.Index{}
	for _, s := range spaces {
		_, entries, err := image.ReadPagemap(dir, s)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			if !deferred(s, e) {
				continue
			}
			for addr := e.Addr; addr < e.End(); {
				end := min(e.End(), (addr/part+1)*part)
				at, ok := r.offset(s, addr)
				if !ok {
					at = filler.Zeros
				}
				index.Add(s.ID, filler.Extent{Addr: addr, Pages: (end - addr) / image.PageSize, Offset: at})
				addr = end
			}
		}
	}
	return index, nil
}

// deferred reports whether memory may be put in place when the tree has been rebuilt.
func deferred(s image.Space, e image.Entry) bool {
	return s.Kind == image.Process && e.Flags&image.PELazy != 0 && e.Flags&image.PEPresent == 0
}

// maxReadFirst is the most memory that ReadSmall reads, in bytes. That takes about as long as rebuilding a tree.
const maxReadFirst = 256 << 20

// ReadSmall reads the memory unless there is much of it, so that damage is found before the tree runs.
func (k Kept) ReadSmall(ctx context.Context) error {
	f, err := k.OpenPages()
	if err != nil {
		return err
	}
	defer f.Close()
	var st unix.Stat_t
	if err := unix.Fstat(int(f.Fd()), &st); err != nil || k.Key == nil || st.Blocks*512 > maxReadFirst {
		return err
	}
	in := atrest.Open(f, k.Key)
	all, err := in.Segments()
	var tasks errgroup.Group
	tasks.SetLimit(runtime.GOMAXPROCS(0))
	for _, n := range all {
		tasks.Go(func() error {
			_, err := in.ReadSegment(n, func(int64, []byte) error { return ctx.Err() })
			return err
		})
	}
	return cmp.Or(tasks.Wait(), err)
}
