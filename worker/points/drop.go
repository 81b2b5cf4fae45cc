package points

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"drover/internal/durable"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// droppedPrefix begins the name of a workload's directory while it is removed. What a crash leaves of it would otherwise
// count as damaged points.
const droppedPrefix = ".dropped-"

// Drop removes all points of a workload.
func (s *Store) Drop(ctx context.Context, name string) error {
	return s.drop(ctx, name, func([]workerapi.Point) error { return nil })
}

// drop removes all points of a workload, unless may refuses that.
func (s *Store) drop(ctx context.Context, name string, may func([]workerapi.Point) error) error {
	s.mu.Lock()
	k := s.all[name]
	s.mu.Unlock()
	if k == nil {
		return nil
	}
	done, err := k.take(ctx)
	if err != nil {
		return err
	}
	defer done()
	if err := may(s.Points(name)); err != nil {
		return err
	}
	k.copying.Lock()
	defer k.copying.Unlock()
	ended, err := k.history.shutDown(ctx)
	if err != nil {
		return err
	}
	defer ended()
	for i := range k.sides {
		k.sides[i].use.Lock()
		defer k.sides[i].use.Unlock()
	}
	dropped := filepath.Join(s.dir, droppedPrefix+name)
	if os.RemoveAll(dropped) == nil && os.Rename(k.dir, dropped) == nil { // or, on a full disk, they are removed in place
		_ = durable.Sync(s.dir)
	}
	for i := range k.sides {
		if err := breakPoint(k.sides[i].dir); err != nil && !errors.Is(err, fs.ErrNotExist) {
			return errs.New(errs.Failed, "remove the restore points of %s: %w", name, err)
		}
	}
	s.mu.Lock()
	older := k.older
	k.sides[0].point, k.sides[1].point, k.older, k.log, k.last.until, k.last.evictable = nil, nil, nil, nil, nil, nil
	k.sides[0].seal, k.sides[1].seal, k.condition, k.wholes = nil, nil, condition{}, k.wholes+1
	s.mu.Unlock()
	for _, p := range older {
		s.remove(p.Dir)
	}
	for _, dir := range []string{k.dir, dropped} {
		if err := os.RemoveAll(dir); err != nil {
			return errs.New(errs.Failed, "remove the restore points of %s: %w", name, err).WithNext("remove %s by hand", dir)
		}
	}
	return nil
}
