package criu

import (
	"context"
	"encoding/json"
	"os"

	"drover/engine/image"
	"drover/engine/inject"
	"drover/engine/iouring"
	"drover/internal/errs"
	"drover/internal/parallel"
)

// ringCopies has the new io_uring instances of a restore, until the tree takes them. See package iouring.
type ringCopies struct {
	copies  map[image.Descriptor]*iouring.Copy
	rings   []iouring.Ring // those of the images
	isTrial bool           // the tree will not run, so the copies are not wound
}

// windAhead makes and winds the copies of a forecast: a list of rings in JSON.
func (c *ringCopies) windAhead(ctx context.Context, forecast *os.File) error {
	var rings []iouring.Ring
	if _, err := forecast.Seek(0, 0); err != nil {
		return err
	}
	if err := json.NewDecoder(forecast).Decode(&rings); err != nil {
		return err
	}
	return c.each(rings, func(r iouring.Ring, of *iouring.Copy) error { return of.Wind(ctx, r.Handled) })
}

// each calls f with each ring and its copy, on all cores. It makes the copies that are missing.
func (c *ringCopies) each(rings []iouring.Ring, f func(iouring.Ring, *iouring.Copy) error) error {
	if c.copies == nil {
		c.copies = map[image.Descriptor]*iouring.Copy{}
	}
	for _, r := range rings {
		old := c.copies[placeOf(r)]
		if old != nil && old.Leads(r) {
			continue
		}
		fresh, err := iouring.NewCopy(r.Setup)
		if err != nil {
			return err
		}
		if c.copies[placeOf(r)] = fresh; old != nil {
			old.Close()
		}
	}
	return parallel.Each(rings, func(r iouring.Ring) error { return f(r, c.copies[placeOf(r)]) })
}

func placeOf(r iouring.Ring) image.Descriptor { return image.Descriptor{Pid: r.Pid, FD: r.FD} }

// complete makes the copies equal the rings of the complete images.
func (c *ringCopies) complete(ctx context.Context, images string) (err error) {
	if c.rings, err = loadList[iouring.Ring](images, ringsImage); err == nil {
		err = c.each(c.rings, func(r iouring.Ring, of *iouring.Copy) error {
			if c.isTrial {
				r.Handled = 0
			}
			return of.Become(ctx, r)
		})
	}
	return errs.WrapAs(errs.Failed, err, "restore: rebuild its io_uring")
}

// install gives the held tree its rings.
func (c *ringCopies) install(ctx context.Context, e *Engine, root int) error {
	defer c.Close()
	if len(c.rings) == 0 {
		return nil
	}
	orders := map[int][]inject.RingOrder{}
	for _, r := range c.rings {
		r.Queues, r.Entries = nil, nil
		orders[r.Pid] = append(orders[r.Pid], inject.RingOrder{Ring: r, Holder: os.Getpid(), FD: c.copies[placeOf(r)].FD()})
	}
	injector, err := e.startInjector()
	if err != nil {
		return errs.WrapAs(errs.Failed, err, "restore: rebuild its io_uring")
	}
	defer injector.Close()
	pids := pidsOf(root)
	for inner, list := range orders {
		if err := injector.InstallRings(ctx, pids[inner], list); err != nil {
			return errs.New(errs.Failed, "restore: process %d: %w", inner, err)
		}
	}
	return nil
}

// Close implements io.Closer.
func (c *ringCopies) Close() error {
	for _, of := range c.copies {
		of.Close()
	}
	c.copies = nil
	return nil
}
