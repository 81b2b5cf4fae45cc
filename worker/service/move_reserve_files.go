package service

import (
	"context"
	"errors"
	"io"
	"os"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
	"drover/worker/driver"
	"drover/worker/files"
	"drover/worker/files/mirror"
	"drover/worker/records"
	"drover/worker/resources"
)

// Wanted returns what the source must Supply, or nil if this host's files suffice.
func (s *Reservation) Wanted() *workerapi.Wanted { return s.record.Place.Wanted }

// Update applies a pass over the files, as the source's capture has written it.
func (s *Reservation) Update(ctx context.Context, in io.Reader) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	return s.Receiver.Update(ctx, in)
}

// TakeLocal answers Source.OfferLocal.
func (s *Reservation) TakeLocal(ctx context.Context, inv workerapi.Inventory, conn io.ReadWriter) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	arrival, err := s.svc.host.local.Receive(ctx, s.id, inv, conn)
	if arrival != nil {
		s.Local = arrival
	}
	return err
}

// Tell answers Source.Ask.
//
// It also offers a volume's outdated copy or what was set aside for it, which may hold
// similar files from an earlier move or from a package.
func (s *Reservation) Tell(ctx context.Context, conn io.ReadWriter) error {
	s.writing.Lock()
	defer s.writing.Unlock()
	begun := time.Now()
	bytes, err := mirror.Tell(ctx, conn, func(i int) (mirror.Volume, *os.File, error) {
		d, _ := s.List.Find(i)
		if d.Volume == nil && d.Number != files.Root {
			return mirror.Volume{}, nil, nil
		}
		v, err := d.OpenCopy()
		if err != nil {
			return mirror.Volume{}, nil, err
		}
		if d.Volume == nil {
			return v, s.svc.host.here.SimilarRoot(s.record.Spec), nil
		}
		open := d.Volume.OpenAside
		if old, has := resources.OutdatedOn(s.svc.host.here).Latest(d.Volume.Host); has && !d.Volume.File {
			open = old.Open
		}
		aside, err := open()
		if err != nil {
			s.svc.host.log.Warn("what was set aside for a volume is not inspected", "workload", s.svc.Name, "volume", d.Host, "error", err)
		}
		return v, aside, nil
	})
	if err == nil && bytes > 0 {
		s.svc.host.log.Info("files are here from before", "workload", s.svc.Name, "bytes", bytes, "took", time.Since(begun))
	}
	return err
}

// Sync flushes the received files to disk.
func (s *Reservation) Sync(ctx context.Context) error {
	r := s.svc.Record()
	if r.Cold == nil && r.State == records.Reserved && r.Spec.IsContainer() {
		return errs.New(errs.Failed, "service %s has ended before its container manager had it", s.svc.Name)
	}
	if err := errors.Join(s.arrival.Sync(ctx), s.svc.host.local.Sync()); err != nil {
		return err
	}
	if err := s.List.Sync(ctx); err != nil || r.Cold != nil {
		return err
	}
	return s.svc.withLock(ctx, func() error {
		if r := s.svc.Record(); r.Migration == s.id && r.Role == migration.Target {
			r.Flushed = true
			s.svc.keepLocked(r) // if it cannot be saved, the files count as incomplete after a reboot
		}
		return nil
	})
}

// TakeImage answers Source.SendImage.
func (s *Reservation) TakeImage(ctx context.Context, conn io.ReadWriter) error {
	return s.arrival.Receive(ctx, driver.Image, conn, &s.writing)
}

// TakeRecords answers Source.SendRecords. The restore of a container starts only afterwards.
func (s *Reservation) TakeRecords(ctx context.Context, conn io.ReadWriter) error {
	return s.arrival.Receive(ctx, driver.Records, conn, &s.writing)
}
