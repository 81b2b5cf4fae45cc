package points

import (
	"cmp"
	"context"
	"crypto/sha256"
	"errors"
	"net"
	"slices"
	"syscall"
	"time"

	"drover/internal/crypto/atrest"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/linux/fstab"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/files/mirror"
)

// Receive receives one point on conn. sent comes from the sender's certificate.
func (s *Store) Receive(ctx context.Context, sent pki.Transfer, conn net.Conn) error {
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	var o offer
	if err := hear(conn, &o); err != nil {
		return err
	}
	err := s.receive(ctx, sent, o, conn)
	if err == nil || errors.Is(err, ErrNeedsAll) {
		return nil
	}
	err = errs.New(errs.KindOf(err), "keep a restore point of %s: %w", o.Workload, err).WithNext("%s", errs.NextOf(err))
	return errors.Join(err, say(conn, answer{Error: err.Error(), Next: errs.NextOf(err), Kind: errs.KindOf(err).String()}))
}

// check refuses an offer that the certificate does not allow.
func (o offer) check(sent pki.Transfer) error {
	if err := workload.ValidName("service", o.Workload); err != nil {
		return err
	}
	direction := pki.Points
	if o.Moved != nil {
		direction = pki.MovedPoints
		if o.Moved.Workload != o.Workload || o.Moved.Epoch > o.Epoch || o.Moved.Time.IsZero() {
			return errs.New(errs.Invalid, "the offer of %s does not say which point comes", o.Workload)
		}
	}
	if sent.Direction != direction || string(sent.Migration) != o.Workload || sent.Epoch != o.Epoch || sent.Source != o.Source {
		return errs.New(errs.Forbidden, "points of %s at %s came from %s, and the certificate is for %s (%s)", o.Workload, o.Epoch, o.Source, sent, sent.Direction)
	}
	return nil
}

func (s *Store) receive(ctx context.Context, sent pki.Transfer, o offer, conn net.Conn) error {
	if err := cmp.Or(o.check(sent), fstab.Check(s.dir)); err != nil {
		return err
	}
	if o.Moved != nil {
		return s.takeOver(ctx, o, conn)
	}
	key, err := atrest.NewKey(o.Key)
	if err != nil {
		return err
	}
	k := s.of(o.Workload)
	done, err := k.take(ctx)
	if err != nil {
		return err
	}
	defer done()
	s.mu.Lock()
	newest, follows := k.newest(), k.follows(o, key) && k.logged() < maxLogs*k.fullLog()
	noRoom := k.follower.noRoom
	s.mu.Unlock()
	in := &frames{rw: conn, sum: sha256.New(), keyed: o.summer()}
	var p workerapi.Point
	switch {
	case newest != nil && newest.Epoch > o.Epoch:
		return errs.New(errs.Conflict, "there are points of %s, it is at %s", newest.Epoch, o.Epoch)
	case o.Base.IsZero():
		p, err = k.receiveWhole(ctx, o, key, conn, in)
	case noRoom != nil:
		k.follower.wake() // there may be some by now
		return noRoom
	case !follows:
		return errors.Join(ErrNeedsAll, say(conn, answer{All: true}))
	default:
		if err = say(conn, k.ready()); err == nil {
			p, err = k.appendChanges(o, key, in)
		}
	}
	if err != nil {
		return err
	}
	k.uploader.noteOffer(o, p, key)
	defer k.follower.wake()
	k.arrived()
	if err := k.rewrap(o.Wrapped, key); err != nil {
		s.warn("the key of a restore point could not be stored for the recovery key", "dir", k.dir, "error", err)
	}
	if err := say(conn, answer{}); err != nil || !p.Apart {
		return err
	}
	return k.awaitVerdict(p, conn)
}

// arrived removes the changes that a new point has superseded, and stores its rule. The caller holds kept.turn.
func (k *kept) arrived() {
	k.s.mu.Lock()
	var orphans []string
	if k.lost != nil {
		k.lost, orphans = nil, k.orphansLocked()
	}
	k.s.mu.Unlock()
	for _, path := range orphans {
		k.s.remove(path)
	}
	k.notebook.save()
}

// ready returns the answer that accepts an offer.
func (k *kept) ready() answer {
	a := answer{abilities: takesNewPoints}
	k.s.mu.Lock()
	defer k.s.mu.Unlock()
	if newest := k.newest(); newest != nil {
		a.Number = newest.Number
	}
	return a
}

// follows reports whether an offer's changes are to the newest point, and under the same key. A point that is
// damaged, or lacks the seal that it could have, is followed by a whole one. Store.mu is held.
func (k *kept) follows(o offer, key *atrest.Key) bool {
	newest := k.newest()
	return newest != nil && newest.Time.Equal(o.Base) && newest.Epoch == o.Epoch && keyOf(k.sides[k.base].dir) == key.ID() &&
		newest.Sealed == (key != nil) && !k.damagedLocked()
}

// point returns the point that an offer was of.
func (o offer) point(at time.Time, size int64) workerapi.Point {
	p := workerapi.Point{Workload: o.Workload, Epoch: o.Epoch, Source: o.Source, Time: at, Bytes: size, With: o.With, Apart: len(o.With) > 0}
	p.Order, p.Line, p.Branch, p.Sealed = o.Order, o.Line, o.Branch, len(o.Key) > 0
	if key, err := atrest.NewKey(o.Key); err == nil {
		p.KeyID = key.ID()
	}
	return p
}

// awaitVerdict waits for confirmation that the point shares its instant with the other workloads' points. If the source
// dies first, that stays unknown, and the previous point is kept too.
func (k *kept) awaitVerdict(p workerapi.Point, conn net.Conn) error {
	var v verdict
	if err := hear(conn, &v); err != nil || !v.Shared {
		return nil //nolint:nilerr // the source has what it needs
	}
	k.s.mu.Lock()
	if i := slices.IndexFunc(k.log, func(c changes) bool { return compare(c.Point, p) == 0 }); i >= 0 {
		k.log[i].Apart = false
		now := k.log[i]
		k.s.mu.Unlock()
		return now.write()
	}
	base := k.sides[k.base].point
	if base == nil || compare(*base, p) != 0 { // it was given up meanwhile
		k.s.mu.Unlock()
		return nil
	}
	p = *base
	p.Apart = false
	k.sides[k.base].point = &p
	k.s.mu.Unlock()
	return k.s.write(p.Dir, p)
}

// receiveWhole receives a point that is a complete copy rather than changes, and returns when it is on the disk. The
// caller holds kept.turn.
func (k *kept) receiveWhole(ctx context.Context, o offer, key *atrest.Key, conn net.Conn, in *frames) (p workerapi.Point, err error) {
	k.s.mu.Lock()
	first := k.newest() == nil
	k.s.mu.Unlock()
	if first {
		if err := k.s.checkQuota(0); err != nil {
			return p, err
		}
	}
	unsettled := k.settleForWhole(key)
	to, err := k.spare()
	if err != nil {
		return p, err
	}
	defer to.use.Unlock()
	defer func() {
		if err != nil {
			k.s.remove(to.dir)       // what has come of it takes room
			_ = syscall.Rmdir(k.dir) // if it is empty: nobody orders that dropped
		}
	}()
	if err := errors.Join(beginPoint(to.dir), noteKey(to.dir, key), noteWrapped(to.dir, o.Wrapped)); err != nil {
		return p, err
	}
	if err := say(conn, k.ready()); err != nil {
		return p, err
	}
	var sealing *seal
	if key != nil {
		sealing = &seal{key: key, inventory: mirror.NewInventory()}
	}
	if err := sealing.apply(ctx, to.dir, key, in); err != nil {
		return p, err
	}
	end, err := in.end()
	if err != nil {
		return p, err
	}
	p = o.point(end.Time, sized(to.dir))
	p.Dir, p.Hold, p.Number, p.Contents, p.Started = to.dir, end.Hold, end.Number, end.Contents, end.Started
	if unsettled != nil && k.endsStay(p) { // the earlier tree's last point would go with the log
		return p, unsettled
	}
	if first {
		if err := k.s.checkQuota(p.Bytes); err != nil {
			return p, err
		}
	}
	if err := sealing.commit(to.dir, p); err != nil {
		return p, err
	}
	if err := k.s.write(to.dir, p); err != nil {
		return p, err
	}
	k.copying.Lock() // nobody is counting on the log or the base
	defer k.copying.Unlock()
	noRoom := checkDiskSpace(p.Bytes, to.dir)
	ends := k.endsStay(p)
	k.s.mu.Lock()
	if ends { // the newest point stays, so the second copy is a third
		k.follower.noRoom = noRoom
	}
	gone := k.log
	k.log, k.key, k.keep, k.bytes = nil, key, &o.Keep, p.Bytes
	k.wholes, k.locked, to.seal = k.wholes+1, false, nil
	k.replaced = k.findings[newestName]
	k.findLocked(newestName, finding{Since: time.Now()})
	if to.point = new(p); to == k.copy() {
		k.base = 1 - k.base
	}
	k.s.mu.Unlock()
	k.s.removeChanges(gone)
	return p, nil
}

// endsStay reports whether p is of a later tree or epoch than the newest point.
func (k *kept) endsStay(p workerapi.Point) bool {
	k.s.mu.Lock()
	defer k.s.mu.Unlock()
	old := k.newest()
	return old != nil && !sameStay(*old, p)
}

// settleForWhole puts the newest point together, because a whole point ends the log. It returns an error only if
// another attempt may succeed, for example when the disk has room again.
func (k *kept) settleForWhole(key *atrest.Key) error {
	k.copying.Lock()
	defer k.copying.Unlock()
	k.s.mu.Lock()
	unusable := k.sides[k.base].point == nil || k.damagedLocked()
	k.s.mu.Unlock()
	if unusable {
		return nil
	}
	err := k.follower.settle(key)
	if err != nil {
		k.s.warn("the newest restore point stays in parts until the next is whole", "dir", k.dir, "error", err)
	}
	return errs.Except(err, errNoKey, errBase)
}

// spare returns the side that a whole point may replace, locked: the other one has the newest point, or the last one
// that is not apart.
func (k *kept) spare() (*side, error) {
	k.copying.Lock()
	defer k.copying.Unlock()
	k.s.mu.Lock()
	base, second, n, damaged := k.sides[k.base].point, k.copy().point, k.shared(), k.damagedLocked()
	k.s.mu.Unlock()
	if base != nil && !damaged && n == 0 && base.Apart && second != nil && !second.Apart {
		k.s.mu.Lock()
		gone := k.log
		k.base, k.log = 1-k.base, nil
		k.s.mu.Unlock()
		k.s.removeChanges(gone)
	}
	to := k.copy()
	if !to.use.TryLock() {
		return nil, errs.New(errs.Conflict, "the service is just being restored from a point")
	}
	if err := errors.Join(k.setAside(to), k.last.preserve(to)); err != nil {
		to.use.Unlock()
		return nil, err
	}
	k.s.setPoint(to, nil)
	return to, nil
}
