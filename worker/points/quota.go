package points

import (
	"context"
	"fmt"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/repository"
)

// diskKept makes points leave 1/diskKept of the disk free.
const diskKept = 20

// excess returns how many bytes must be freed to respect Limit and the disk's reserve, or 0.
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

// checkQuota refuses a workload's first point if there is no room. size is 0 while it is unknown.
func (s *Store) checkQuota(size int64) error {
	const next = "protect the service on another host, or "
	if has := s.taken(); s.Limit > 0 && has+2*size > s.Limit {
		return errs.New(errs.Refused, "this host gives restore points %s, and %s are taken: a further service's have no room", megabytes(s.Limit), megabytes(has)).
			WithNext(next + "raise points_limit in the worker's configuration")
	}
	if over := s.excess(); over > 0 {
		return errs.New(errs.Refused, "restore points leave a twentieth of a disk free, and that of %s lacks %s", s.dir, megabytes(over)).
			WithNext(next + "free some there")
	}
	return checkDiskSpace(size, s.dir) // for the second copy
}

func megabytes(n int64) string { return fmt.Sprintf("%d MB", (n+1e6-1)/1e6) }

// reclaim removes older points, the oldest first, until the store is within its limits. It spares the points that
// history.remove spares, and all points of a workload that has sent none since the store was opened, because that
// workload may be lost. The caller holds history.writing of own, unless own is nil.
func (s *Store) reclaim(ctx context.Context, own *kept) {
	busy := map[*kept]bool{}
	for ctx.Err() == nil && s.excess() > 0 {
		k, oldest := s.oldest(busy)
		if k == nil {
			return
		}
		done := func() {}
		if k != own {
			done = k.history.tryWrite()
		}
		if busy[k] = done == nil; !busy[k] {
			k.history.evict(ctx, oldest)
			done()
		}
	}
}

// evict removes an older point to free disk space, and counts that for the leader.
func (h *history) evict(ctx context.Context, p workerapi.Point) {
	h.k.last.expire(p)
	if h.remove(func(q workerapi.Point) bool { return q.Dir == p.Dir }) == 0 {
		return
	}
	h.s.log.Warn("a restore point was removed to make room", "workload", p.Workload, "time", p.Time)
	h.s.mu.Lock()
	key := h.k.key
	h.s.mu.Unlock()
	h.prune(ctx, repository.Pruning{Key: key, Waste: localWaste / 5, Now: true})
	h.note(func(n *historyNotes) {
		if time.Since(n.Evicted.Last) > 24*time.Hour {
			n.Evicted.Count = 0
		}
		n.Evicted = workerapi.Evicted{Count: n.Evicted.Count + 1, Last: time.Now().UTC()}
	})
}

// oldest returns the oldest point that may be removed to make room; k is nil if there is none.
func (s *Store) oldest(but map[*kept]bool) (k *kept, oldest workerapi.Point) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, one := range s.all {
		if but[one] || !one.history.fed {
			continue
		}
		newest := one.points()
		for _, p := range one.older {
			if (k == nil || p.Time.Before(oldest.Time)) && !p.Time.IsZero() && compare(p, newest[0]) != 0 &&
				(one.history.removableLocked(p) || one.last.evictableLocked(p)) {
				k, oldest = one, p
			}
		}
	}
	return k, oldest
}
