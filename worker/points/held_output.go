package points

import (
	"path/filepath"

	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// HeldOutput is the output of a tree whose packets wait for its points (docs/restore-points.md#held-output).
type HeldOutput struct {
	Release func()          // sends the packets that the point covers
	Waiting <-chan struct{} // has a token when later packets wait
}

// resumeName ends the path in Point.Resume. No file has that name.
const resumeName = "resume"

// resumableLocked sets Resume in the newest of a workload's points, if it has connections and no later point was lost.
func (k *kept) resumableLocked(all []workerapi.Point) []workerapi.Point {
	newest := k.newest()
	if newest != nil && newest.Hold != 0 && all[0].Damage == "" && compare(all[0], *newest) == 0 && compare(*newest, k.latest) >= 0 {
		all[0].Resume = filepath.Join(k.dir, resumeName)
	}
	return all
}

// Resolve converts a Point.Resume into the current directory to pass to Use. It returns any other path unchanged.
func (s *Store) Resolve(name, path string) (dir string, resume bool, err error) {
	if path != filepath.Join(s.dir, name, resumeName) {
		return path, false, nil
	}
	all := s.Points(name)
	if len(all) == 0 || all[0].Resume == "" {
		return "", false, errs.New(errs.Conflict, "the newest restore point of %s has changed", name).WithNext("try again")
	}
	return all[0].Dir, true, nil
}

// HasNewest reports whether a directory returned by Use holds the workload's newest point.
func (s *Store) HasNewest(name, dir string) bool {
	k := s.of(name)
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range k.sides {
		if side := &k.sides[i]; side.dir == dir && side.point != nil {
			return compare(*side.point, *k.newest()) == 0 && compare(*side.point, k.latest) >= 0
		}
	}
	return false
}
