package points

import (
	"cmp"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"time"

	"drover/internal/crypto/atrest"
	"drover/internal/crypto/keyring"
	"drover/internal/errs"
	"drover/internal/schedule"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

// A point is read when half of the period has passed since its last reading began, and is overdue after all of it. So
// damage is reported within one period: as damage, or as a point that is overdue.

// verifier schedules the background verification of all points in a store.
type verifier struct {
	s      *Store
	period time.Duration // each point is read once within it; 0 until KeepVerifying is called
}

// KeepVerifying makes the store read each point within a period, in at most that share of the time. Call it once,
// before other methods.
func (s *Store) KeepVerifying(period time.Duration, share float64) {
	s.verifier.period = period
	for _, k := range s.all { // a point that was stored without a finding is read at once
		for _, name := range k.namesLocked() {
			if _, known := k.findings[name]; !known {
				k.findLocked(name, finding{Since: time.Now().Add(-period / 2)})
			}
		}
	}
	// Each kind has a reader, so that a long history cannot hold up the newest points.
	for _, newest := range []bool{true, false} {
		s.tasks.Go(func() {
			for wait.Sleep(s.ctx, min(period/20, time.Second)) {
				s.verifier.readDue(newest, share)
			}
		})
	}
}

// readAgain is how long a reading that has failed is not repeated, unless the period is shorter.
const readAgain = time.Minute

// readDue reads the newest or the older points that are due, one after the other.
func (v *verifier) readDue(newest bool, share float64) {
	for v.s.ctx.Err() == nil {
		k, name := v.mostDue(newest)
		if k == nil {
			return
		}
		r := reading{s: v.s, k: k, name: name, share: share, shared: time.Now().Add(-v.period / 10)}
		if err := r.run(v.s.ctx); err != nil && !errors.Is(err, errNoKey) {
			v.s.warn("a restore point could not be verified", "dir", k.dir, "point", name, "error", err)
		}
		v.s.mu.Lock()
		if k.tried == nil {
			k.tried = map[string]time.Time{}
		}
		if delete(k.tried, name); v.dueLocked(k, name) {
			k.tried[name] = time.Now()
		}
		v.s.mu.Unlock()
	}
}

// mostDue returns the point that has waited longest for its reading; k is nil if none is due.
func (v *verifier) mostDue(newest bool) (k *kept, name string) {
	var changed []*kept
	defer func() {
		for _, k := range changed {
			k.notebook.save()
		}
	}()
	v.s.mu.Lock()
	defer v.s.mu.Unlock()
	for _, one := range v.s.all {
		for _, point := range one.namesLocked() {
			if _, known := one.findings[point]; !known { // it has just been written
				one.findLocked(point, finding{Since: time.Now()})
				changed = append(changed, one)
			}
			if (point == newestName) != newest || !v.dueLocked(one, point) || time.Since(one.tried[point]) < min(readAgain, v.period/4) {
				continue
			}
			if k == nil || one.findings[point].Since.Before(k.findings[name].Since) {
				k, name = one, point
			}
		}
	}
	return k, name
}

func (v *verifier) dueLocked(k *kept, name string) bool {
	f, known := k.findings[name]
	age := time.Since(f.Since)
	return known && (age >= v.period/2 || age < 0) // the clock may have been set back
}

// hasten makes a point due for verification now.
func (v *verifier) hasten(f *finding) {
	f.Since = schedule.Earlier(f.Since, time.Now().Add(-v.period/2))
}

// doubt makes the point in dir, and the workload's damaged older points, due for verification. It is called when
// another host has sent points, whose data may have repaired them.
func (v *verifier) doubt(k *kept, dir string) {
	v.s.mu.Lock()
	for _, name := range k.namesLocked() {
		f := k.findings[name]
		if name == filepath.Base(dir) {
			f = finding{Since: time.Now()}
		} else if f.Damage == "" || name == newestName {
			continue
		}
		v.hasten(&f)
		k.findLocked(name, f)
	}
	v.s.mu.Unlock()
	k.notebook.save()
}

// Unlock gives the store a workload's key, with which it can verify the points. The key stays in memory only.
func (s *Store) Unlock(name string, secret keyring.Secret) error {
	s.mu.Lock()
	k := s.all[name]
	if k == nil {
		s.mu.Unlock()
		return nil
	}
	if all := secret.With(k.key.Ring()); all.Count() <= keyring.MaxKeys && len(secret)%keyring.SecretSize == 0 {
		secret = all
	}
	key, err := atrest.NewKey(secret)
	if err == nil && k.key == nil && key != nil {
		defer k.follower.wake() // the second copy has waited for it
	}
	if err == nil {
		k.key, k.locked, k.tried = key, false, nil
	}
	k.uploader.cleanUpLocked() // the leader brings the key after each restart
	unreadable := slices.Clone(k.unreadable)
	s.mu.Unlock()
	for _, p := range unreadable {
		if _, err := os.Lstat(p.Dir); errors.Is(err, os.ErrNotExist) { // a person has removed it
			s.mu.Lock()
			k.unreadable = slices.DeleteFunc(k.unreadable, func(q workerapi.Point) bool { return q.Dir == p.Dir })
			s.mu.Unlock()
		}
	}
	return errs.Wrap(err, "verify the restore points of %s", name)
}

// summarizeLocked adds the results of verification to the summary of a workload's points.
func (v *verifier) summarizeLocked(k *kept, sum *workerapi.KeptPoints, newest workerapi.Point, all []workerapi.Point) {
	sum.Verified, sum.Damage, sum.NeedsKey = newest.Verified, newest.Damage, k.key == nil || k.locked
	for _, p := range all {
		if p.Damage != "" {
			sum.Damaged++
		}
	}
	for _, name := range k.namesLocked() {
		if f, known := k.findings[name]; f.Unread != "" || known && v.period > 0 && time.Since(f.Since) > v.period {
			sum.Overdue, sum.Unread = true, cmp.Or(sum.Unread, f.Unread)
		}
	}
}
