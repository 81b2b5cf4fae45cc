package track

import (
	"context"
	"encoding/binary"
	"hash/maphash"
	"os"
	"slices"

	"drover/engine/image"
	"drover/internal/crypto/blocksum"
)

// hasher finds changed pages by comparing hashes between passes. Seed and key are random for each migration, so a
// program cannot provoke collisions.
type hasher struct {
	seed maphash.Seed
	sums *blocksum.Summer
	buf  []byte
	seen map[image.Space]*digests // as last emitted
	// views holds this process's mappings of the tree's shared memory.
	views map[image.Space]*image.MappedFile
}

func newHasher() *hasher {
	return &hasher{
		seed: maphash.MakeSeed(), sums: blocksum.New(blocksum.Best(), blocksum.NewKey()),
		buf: make([]byte, maxRun*image.PageSize), seen: map[image.Space]*digests{}, views: map[image.Space]*image.MappedFile{},
	}
}

// sum is a page's hash. Private pages use 64 bits: a collision only costs time, because the final dump compares them by
// digest. Shared pages use all 128 bits, because Changes does not check them again.
type sum = blocksum.Sum

// sum hashes a page. It is safe for concurrent use.
func (h *hasher) sum(s image.Space, page []byte) (of sum) {
	if s.Kind == image.Shmem {
		return h.sums.Sum(page)
	}
	binary.NativeEndian.PutUint64(of[:], maphash.Bytes(h.seed, page))
	return of
}

// digests holds the hashes of a space's pages, sorted by address.
type digests struct {
	addrs []uint64
	sums  []sum
	at    int // cursor of find
}

func (d *digests) add(addr uint64, s sum) {
	d.addrs, d.sums = append(d.addrs, addr), append(d.sums, s)
}

// find returns the hash of a page. Call it with ascending addresses.
func (d *digests) find(addr uint64) (s sum, ok bool) {
	for d.at < len(d.addrs) && d.addrs[d.at] < addr {
		d.at++
	}
	if d.at == len(d.addrs) || d.addrs[d.at] != addr {
		return s, false
	}
	return d.sums[d.at], true
}

// pass is one scan of all hashed memory.
type pass struct {
	*hasher
	emit  func(image.Space, uint64, []byte) error
	stats *RoundStats
	next  map[image.Space]*digests

	space    image.Space
	old, now *digests
}

func (h *hasher) pass(emit func(image.Space, uint64, []byte) error, st *RoundStats) *pass {
	return &pass{hasher: h, emit: emit, stats: st, next: map[image.Space]*digests{}}
}

// end makes this pass the baseline for the next one. It forgets the spaces that the pass did not visit and returns
// those that were processes. Without end the baseline stays, and the same pages are emitted again.
func (p *pass) end() (gone []image.Space) {
	for s := range p.seen {
		if p.next[s] == nil && s.Kind == image.Process {
			gone = append(gone, s)
		}
	}
	for s, v := range p.views {
		if p.next[s] == nil {
			v.Close()
			delete(p.views, s)
		}
	}
	p.seen = p.next
	return gone
}

// begin selects a space. Call it once per space and pass.
func (p *pass) begin(sp image.Space) {
	p.space = sp
	if p.old = p.seen[sp]; p.old == nil {
		p.old = &digests{}
	}
	p.old.at = 0
	p.now = &digests{addrs: make([]uint64, 0, len(p.old.addrs)), sums: make([]sum, 0, len(p.old.addrs))}
	p.next[sp] = p.now
}

// read hashes a range of the current space and emits the changed pages in runs. Call it with ascending ranges. from
// reads memory at an address and reports which pages were readable.
func (p *pass) read(ctx context.Context, start, end uint64, from func(addr uint64, b []byte) func(page int) bool) error {
	for ; start < end; start += uint64(len(p.buf)) {
		if err := ctx.Err(); err != nil {
			return err
		}
		b := p.buf[:min(end-start, uint64(len(p.buf)))]
		if err := p.compare(start, b, from(start, b)); err != nil {
			return err
		}
	}
	return nil
}

func (p *pass) compare(addr uint64, b []byte, ok func(page int) bool) error {
	changed := -1 // where the run of changed pages begins
	flush := func(end int) error {
		if changed < 0 {
			return nil
		}
		from := changed
		changed = -1
		p.stats.Emitted += uint64((end - from) / image.PageSize)
		return p.emit(p.space, addr+uint64(from), b[from:end])
	}
	for i := 0; i < len(b); i += image.PageSize {
		a := addr + uint64(i)
		if !ok(i / image.PageSize) {
			if err := flush(i); err != nil {
				return err
			}
			continue
		}
		p.stats.Scanned++
		sum := p.sum(p.space, b[i:i+image.PageSize])
		was, known := p.old.find(a)
		p.now.add(a, sum)
		if known && was == sum {
			if err := flush(i); err != nil {
				return err
			}
		} else if changed < 0 {
			changed = i
		}
	}
	return flush(len(b))
}

// compareSums is read with precomputed hashes: it reads only the pages whose hash changed. sums covers the whole range
// or is empty.
func (p *pass) compareSums(ctx context.Context, start, end uint64, sums []sum, from func(addr uint64, b []byte) func(page int) bool) error {
	if p.same(start, sums) {
		return nil
	}
	for len(sums) > 0 {
		at, n, same := p.old.at, 0, false
		for i, s := range sums {
			was, known := p.old.find(start + uint64(i)*image.PageSize)
			if unchanged := known && was == s; i == 0 {
				same = unchanged
			} else if unchanged != same {
				break
			}
			n++
		}
		to := start + uint64(n)*image.PageSize
		if same {
			for i, s := range sums[:n] {
				p.now.add(start+uint64(i)*image.PageSize, s)
			}
			p.stats.Scanned += uint64(n)
		} else {
			p.old.at = at
			if err := p.read(ctx, start, to, from); err != nil {
				return err
			}
		}
		start, sums = to, sums[n:]
	}
	return p.read(ctx, start, end, from)
}

// same reports whether the previous pass saw exactly these hashes, contiguously from addr. If so, it records them for
// this pass.
func (p *pass) same(addr uint64, sums []sum) bool {
	p.old.find(addr)
	from, to := p.old.at, p.old.at+len(sums)
	if len(sums) == 0 || to > len(p.old.addrs) || p.old.addrs[from] != addr || p.old.addrs[to-1] != addr+uint64(len(sums)-1)*image.PageSize ||
		!slices.Equal(p.old.sums[from:to], sums) {
		return false
	}
	p.now.addrs, p.now.sums = append(p.now.addrs, p.old.addrs[from:to]...), append(p.now.sums, sums...)
	p.old.at = to
	p.stats.Scanned += uint64(len(sums))
	return true
}

// view maps a piece of shared memory far enough to cover the sorted blocks. It returns nil on failure, and the caller
// then reads the file instead.
func (p *pass) view(f *os.File, blocks []image.Range) *image.MappedFile {
	if len(blocks) == 0 {
		return nil
	}
	v := p.views[p.space]
	if v == nil {
		v = &image.MappedFile{}
		p.views[p.space] = v
	}
	if v.Cover(f, int64(blocks[len(blocks)-1].End)) != nil {
		return nil
	}
	return v
}

// keep makes this pass the baseline for the current space only, and returns that space's pages.
func (p *pass) keep() (pages []span) {
	p.seen[p.space] = p.now
	for _, addr := range p.now.addrs {
		pages = addPage(pages, addr)
	}
	return pages
}

// forget makes the next pass emit the whole space.
func (h *hasher) forget(s image.Space) { delete(h.seen, s) }

// close unmaps the shared memory. The hasher must not be used afterwards.
func (h *hasher) close() {
	for _, v := range h.views {
		v.Close()
	}
}
