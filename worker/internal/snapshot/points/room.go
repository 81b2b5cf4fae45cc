package points

import (
	"fmt"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// diskKept makes points leave 1/diskKept of the disk free.
const diskKept = 20

// excess returns by how much all points take more than they may; 0 if they do not.
func (s *Store) excess() int64 {
	over := int64(0)
	if s.Limit > 0 {
		over = s.taken() - s.Limit
	}
	var disk unix.Statfs_t
	if unix.Statfs(s.dir, &disk) == nil {
		over = max(over, (int64(disk.Blocks)/diskKept-int64(disk.Bavail))*disk.Bsize)
	}
	return max(0, over)
}

// taken returns how much all points take on the disk.
func (s *Store) taken() (bytes int64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, k := range s.all {
		for i := range k.sides {
			if p := k.sides[i].point; p != nil {
				bytes += p.Bytes
			}
		}
		for _, p := range k.older {
			bytes += p.Bytes
		}
		bytes += k.logged()
	}
	return bytes
}

// Full reports whether there is no room for another workload's points.
func (s *Store) Full() bool { return s.excess() > 0 }

// checkRoom refuses a workload's first point if there is no room. size is 0 while it is unknown.
func (s *Store) checkRoom(size int64) error {
	const next = "protect the workload on another host, or "
	if has := s.taken(); s.Limit > 0 && has+2*size > s.Limit {
		return errs.New(errs.Refused, "this host gives restore points %s, and %s are taken: a further workload's have no room", megabytes(s.Limit), megabytes(has)).
			WithNext(next + "raise points_limit in the worker's configuration")
	}
	if over := s.excess(); over > 0 {
		return errs.New(errs.Refused, "restore points leave a twentieth of a disk free, and that of %s lacks %s", s.dir, megabytes(over)).
			WithNext(next + "free some there")
	}
	return nil
}

func megabytes(n int64) string { return fmt.Sprintf("%d MB", (n+1e6-1)/1e6) }

// reclaim removes older points, the oldest first, until the others have room. The newest of a workload stays.
func (s *Store) reclaim() {
	for s.excess() > 0 {
		k, oldest := s.oldest()
		if k == nil {
			return
		}
		s.removeOlder(k, func(p workerapi.Point) bool { return p.Dir == oldest.Dir })
		s.log.Info("a restore point was removed to make room", "workload", oldest.Workload, "time", oldest.Time)
	}
}

// oldest returns the oldest point that may be removed; k is nil if there is none.
func (s *Store) oldest() (k *kept, oldest workerapi.Point) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.all {
		newest := one.points()
		for _, p := range one.older {
			if s.used[p.Dir] == 0 && !one.sparedLocked(p) && compare(p, newest[0]) != 0 && (k == nil || p.Time.Before(oldest.Time)) {
				k, oldest = one, p
			}
		}
	}
	return k, oldest
}

// removeOlder removes the older points of a workload that are unwanted and not in use.
func (s *Store) removeOlder(k *kept, unwanted func(workerapi.Point) bool) {
	s.mu.Lock()
	var gone []workerapi.Point
	k.older = slices.DeleteFunc(slices.Clone(k.older), func(p workerapi.Point) bool {
		if s.used[p.Dir] > 0 || !unwanted(p) || k.sparedLocked(p) {
			return false
		}
		gone = append(gone, p)
		return true
	})
	s.mu.Unlock()
	for _, p := range gone {
		s.remove(p.Dir)
	}
}
