package move

import (
	"context"
	"encoding/json"
	"io"
	"os"
	"path/filepath"
	"time"

	"drover/engine/conns"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/transfer"
	"drover/worker/hooks"
	"drover/worker/host/pace"
	"drover/worker/network/queue"
	"drover/worker/service"
)

// incoming unpacks a page stream: CRIU's images into the reservation's directory, and the tree's files into its
// volumes.
type incoming struct {
	ctx         context.Context
	reservation *service.Reservation
	images      string // the reservation's directory of them
	migration   migration.ID
	epoch       migration.Epoch
	tree        workload.Memory
	room        transfer.Room
	lean        *leanReservation
	fill        *fillIndex // indexes pages for the filler; nil puts all into images
	shared      *SharedMemory
	begun       chan struct{}       // closed after shared.Begin
	spaces      uint32              // opened so far
	take        func(pace.Priority) // sets the target's priority
	features    uint8               // see Config.connectionFeatures
	forecasts   chan hooks.Forecast // to the restore
	updated     func() error        // is called after each pass of files; it may be nil
	told        time.Time           // when the source last sent its priority
	since       time.Time           // upper bound on when the tree was frozen
	datagrams   *queue.Datagrams    // that wait on the source; nil if there are none
}

var _ transfer.Placer = (*incoming)(nil)

// Limits bounds what the source may send: the tree's size as the doctor measured it, plus room to grow.
func (in *incoming) Limits() transfer.Limits {
	pages := uint64(max(in.tree.Distinct, 0)) / image.PageSize
	apart := uint64(max(in.tree.Apart, 0)) / image.PageSize
	features := commonFeatures | in.features
	if in.reservation.Wanted() != nil {
		features |= wantsFiles
	}
	return transfer.Limits{
		Migration: in.migration, Epoch: in.epoch,
		Slots: uint32(min(2*pages+1<<18, 1<<31)), Pages: 4*apart + 1<<20, Room: in.room, Features: features,
	}
}

// beginShared sets up shared memory. Only the first call has an effect.
func (in *incoming) beginShared(pieces []SharedPiece) error {
	select {
	case <-in.begun:
		return nil
	default:
		defer close(in.begun)
		return in.shared.Begin(pieces)
	}
}

// inMemory returns how much memory the tree's files take, in bytes.
func (in *incoming) inMemory() int64 {
	return in.reservation.InMemory()
}

// Open creates the images of a space.
func (in *incoming) Open(s transfer.Space) (transfer.PageWriter, error) {
	in.spaces++
	if in.spaces == 1 {
		in.frozenSince(time.Now())
		in.take(pace.Hurrying)
	}
	sp := image.Space{Kind: image.SpaceKind(s.Kind), ID: s.ID}
	if sp.Kind != image.Process && sp.Kind != image.Shmem {
		return nil, errs.New(errs.Invalid, "pages came for a space of unknown kind %d", s.Kind)
	}
	if sp.Kind == image.Shmem {
		if w, err := in.shared.Open(in.images, sp.ID); w != nil || err != nil {
			return w, err
		}
	}
	w, err := image.NewPagemapWriter(in.images, sp, in.spaces)
	if err != nil {
		return nil, errs.New(errs.Failed, "write the image of %s: %w", sp, err)
	}
	return pageWriter{w, sp, in.fill, in.lean}, nil
}

// Place writes pages of shared memory ahead of the freeze.
func (in *incoming) Place(s transfer.Space, addr uint64, content []transfer.Content) error {
	if image.SpaceKind(s.Kind) != image.Shmem {
		return errs.New(errs.Invalid, "cannot place pages of space %s early: it is not shared memory", s)
	}
	return in.shared.Place(s.ID, addr, content)
}

// pageWriter writes the images of one space.
type pageWriter struct {
	*image.PagemapWriter
	space image.Space
	fill  *fillIndex
	lean  *leanReservation
}

// Entry writes pages to the images. In a lazy restore it indexes the lazy pages for the filler instead.
func (w pageWriter) Entry(addr uint64, flags uint32, content []transfer.Content) error {
	if w.fill != nil && w.space.Kind == image.Process && flags&image.PELazy != 0 {
		n := uint64(0)
		for _, c := range content {
			w.fill.add(w.space.ID, addr+n*image.PageSize, c)
			n += uint64(c.Pages())
		}
		return w.Hole(addr, image.PELazy, n)
	}
	for _, c := range content {
		data, err := c.Bytes()
		if err != nil {
			return err
		}
		if err := w.lean.imaged(len(data)); err != nil {
			return err
		}
		if err := w.Run(addr, flags&^image.PELazy, data); err != nil {
			return err
		}
		addr += uint64(len(data))
	}
	return nil
}

// File returns a writer for one file of the stream: an image, the tree's files or a message from the source.
func (in *incoming) File(kind string, meta []byte) (io.WriteCloser, error) {
	switch kind {
	case kindImage:
		return in.imageFile(string(meta))
	case kindChanges:
		return receiving(func(r io.Reader) error {
			if err := in.reservation.Update(in.ctx, r); err != nil || in.updated == nil {
				return err
			}
			return in.updated()
		}), nil
	case kindConnections:
		return receiving(func(r io.Reader) error { return in.takeForecast(conns.Connections, r) }), nil
	case kindRings:
		return receiving(func(r io.Reader) error { return in.takeForecast(conns.Rings, r) }), nil
	case kindNewState:
		return discard{}, nil
	case kindShared:
		var pieces []SharedPiece
		if err := json.Unmarshal(meta, &pieces); err != nil {
			return nil, errs.New(errs.Invalid, "parse the source's list of shared memory: %w", err)
		}
		return discard{}, in.beginShared(pieces)
	case kindRest:
		var r sourceStatus
		if err := json.Unmarshal(meta, &r); err != nil {
			return nil, errs.New(errs.Invalid, "parse the source's status: %w", err)
		}
		in.noteStatus(r)
		return discard{}, nil
	}
	return nil, errs.New(errs.Invalid, "received a file of unknown kind %q", kind).WithNext("run the same release of drover on both hosts")
}

// noteStatus applies a status message from the source.
func (in *incoming) noteStatus(r sourceStatus) {
	if s := r.Priority; s != nil {
		in.told = time.Now()
		in.take(min(max(*s, pace.Yielding), pace.Hurrying))
		return
	}
	in.datagrams = r.Datagrams
	if r.RanFor > 0 && !in.told.IsZero() {
		in.frozenSince(in.told.Add(r.RanFor))
	}
	in.frozenSince(time.Now().Add(-r.FrozenFor))
}

// frozenSince keeps the earliest estimate of the freeze time, because the final status may have been queued behind
// pages.
func (in *incoming) frozenSince(at time.Time) {
	if in.since.IsZero() || at.Before(in.since) {
		in.since = at
	}
}

// imageFile creates an image file. The name must have no directory part and must not exist yet.
func (in *incoming) imageFile(name string) (io.WriteCloser, error) {
	if name == "" || len(name) > 128 || filepath.Base(name) != name || filepath.Ext(name) != ".img" || name[0] == '.' {
		return nil, errs.New(errs.Invalid, "received an image with the invalid name %q", name)
	}
	f, err := osfile.OpenPlain(filepath.Join(in.images, name), os.O_WRONLY|os.O_CREATE|os.O_EXCL, 0o600)
	if err != nil {
		return nil, errs.New(errs.Failed, "write image: %w", err)
	}
	return f, nil
}

type discard struct{}

func (discard) Write(p []byte) (int, error) { return len(p), nil }
func (discard) Close() error                { return nil }

// piped passes what is written to it to the function given to receiving.
type piped struct {
	*io.PipeWriter
	done chan error
}

func receiving(f func(io.Reader) error) io.WriteCloser {
	r, w := io.Pipe()
	p := piped{w, make(chan error, 1)}
	go func() {
		err := f(r)
		if err == nil {
			_, err = io.Copy(io.Discard, r) // f may stop reading early
		}
		r.CloseWithError(err)
		p.done <- err
	}()
	return p
}

// Close waits for the reading function and returns its error.
func (p piped) Close() error {
	p.PipeWriter.Close()
	return <-p.done
}
