package repository

import (
	"cmp"
	"context"
	"errors"
	"io/fs"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"
)

const (
	windowBlocks = 8 << 10   // that a reader gathers before it asks for them
	maxGap       = 256 << 10 // bytes that are read in vain to save a request
	maxRequest   = 4 << 20
)

// want is a block to read.
type want struct {
	id     string
	number uint16
	into   []byte
	at     place // where it is looked for
}

// fetcher reads blocks, and keeps up with a prune that runs meanwhile.
type fetcher struct {
	*catalog
	all    bool   // the catalog has every pack
	others *table // for the blocks of damaged packs; made on first use
}

// fetch reads blocks, and checks each against its sum. It takes a damaged block from another pack with the same content.
func (f *fetcher) fetch(ctx context.Context, wants []want) (err error) {
	for try := 0; len(wants) > 0; try++ {
		if try > 0 {
			if err := f.reload(ctx, errors.Is(err, fs.ErrNotExist)); err != nil {
				return err
			}
		}
		for i := range wants {
			if err := f.locate(ctx, &wants[i]); err != nil {
				return err
			}
		}
		wants, err = f.read(ctx, wants)
		if err != nil && (try == 3 || !errors.Is(err, ErrDamaged) && !errors.Is(err, fs.ErrNotExist)) {
			return err
		}
	}
	return nil
}

func (f *fetcher) reload(ctx context.Context, changed bool) error {
	f.others = nil
	if f.all && !changed {
		return nil
	}
	c, err := f.r.load(ctx, f.key, nil)
	if err != nil {
		return err
	}
	for object := range f.listing.damaged {
		c.listing.damaged[object] = true
	}
	f.catalog, f.all = c, true
	return nil
}

func (f *fetcher) locate(ctx context.Context, w *want) error {
	failed := w.at.pack != nil
	at, ok := f.find(w.id, w.number)
	if !ok { // a list may miss a pack that is just being replaced
		if err := f.reload(ctx, true); err != nil {
			return err
		}
		at, ok = f.find(w.id, w.number)
	}
	if !ok {
		return cmp.Or(f.denied[w.id], damaged(f.r.String(), "pack %s is missing, or its index cannot be read", w.id))
	}
	if failed && f.listing.damaged[at.object] {
		if f.others == nil {
			f.others = f.contents(0)
		}
		if other, ok := f.others.find(at.sums[at.i]); ok {
			at = other
		}
	}
	w.at = at
	return nil
}

// read reads blocks with few requests. It returns those that are damaged or gone, with the error of one of them.
func (f *fetcher) read(ctx context.Context, wants []want) (failed []want, why error) {
	slices.SortFunc(wants, func(a, b want) int {
		return cmp.Or(strings.Compare(a.at.object, b.at.object), cmp.Compare(a.at.i, b.at.i))
	})
	g, ctx := errgroup.WithContext(ctx)
	g.SetLimit(atOnce)
	fail := func(some []want, err error) {
		if errors.Is(err, ErrDamaged) {
			f.mark(ctx, some[0].at.object, err)
		}
		f.mu.Lock()
		defer f.mu.Unlock()
		if failed = append(failed, some...); !errors.Is(why, fs.ErrNotExist) {
			why = err
		}
	}
	for len(wants) > 0 {
		p, n := wants[0].at.pack, 1
		from, to := p.start(wants[0].at.i/frameBlocks), p.start(wants[0].at.i/frameBlocks+1)
		for ; n < len(wants) && wants[n].at.object == p.object; n++ {
			frame := wants[n].at.i / frameBlocks
			if p.start(frame) >= to && (p.start(frame)-to > maxGap || to-from > maxRequest) {
				break
			}
			to = p.start(frame + 1)
		}
		some := wants[:n]
		wants = wants[n:]
		g.Go(func() error {
			data, err := f.r.get(ctx, p.object, from, to-from)
			switch {
			case errors.Is(err, ErrDamaged), errors.Is(err, fs.ErrNotExist):
				fail(some, err)
			case err != nil:
				return err
			default:
				f.unpack(data, from, some, fail)
			}
			return nil
		})
	}
	if err := g.Wait(); err != nil {
		return nil, err
	}
	return failed, why
}

// unpack takes blocks out of a part of their pack that begins at from.
func (f *fetcher) unpack(data []byte, from int64, wants []want, fail func([]want, error)) {
	p, buf := wants[0].at.pack, make([]byte, 0, frameBlocks*blockSize)
	for len(wants) > 0 {
		frame, n := wants[0].at.i/frameBlocks, 0
		blocks, err := f.key.open(buf, data[p.start(frame)-from:p.start(frame+1)-from], framePurpose)
		ok := err == nil
		for ; n < len(wants) && wants[n].at.i/frameBlocks == frame; n++ {
			at := wants[n].at.i % frameBlocks * blockSize
			if ok = ok && at+blockSize <= len(blocks) && f.key.sum(blocks[at:at+blockSize]) == p.sums[wants[n].at.i]; ok {
				copy(wants[n].into, blocks[at:at+blockSize])
			}
		}
		if !ok {
			fail(wants[:n], damaged(f.r.name(p.object), "frame %d is not what was written", frame))
		}
		wants = wants[n:]
	}
}
