package points

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"path"
	"slices"
	"strings"

	"drover/internal/crypto/atrest"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/repository"
)

// An off-site target has a repository for each workload, in a directory of its name. upload_task.go writes there.

func (s *Store) offsite(target, name string) (*repository.Repository, error) {
	store, err := repository.OpenStore(target, name, s.Credentials)
	if err != nil {
		return nil, err
	}
	return repository.Open(store), nil
}

// offsitePoint describes a snapshot. Its Dir is the path of its object below the target.
func offsitePoint(name string, s repository.Snapshot) workerapi.OffsitePoint {
	l, err := labelOf(s)
	switch {
	case err != nil:
		l.Damage = err.Error()
	case l.Workload != name:
		l = label{Point: workerapi.Point{Damage: "it is a point of another service"}}
	case s.Unreadable:
		l.Damage = "the store lists an object that it needs, and does not hand it out; it may have archived it"
	case s.Suspect:
		l.Damage = "its list of files, or a pack that it uses, is missing or damaged"
	}
	l.Workload, l.Bytes, l.Dir, l.Resume = name, s.Stored, path.Join(name, s.Object()), ""
	return workerapi.OffsitePoint{Point: l.Point, Key: s.Key, Wrapped: l.Wrapped}
}

// CheckOffsite implements a call of workerapi.Calls.
func (s *Store) CheckOffsite(ctx context.Context, name, target string) error {
	store, err := repository.OpenStore(target, name, s.Credentials)
	if err != nil {
		return err
	}
	if _, dir, _ := workerapi.SplitTarget(target); path.IsAbs(target) && strings.HasPrefix(dir+"/", s.dir+"/") {
		return errs.New(errs.Invalid, "%s is where this host keeps its own restore points", target)
	}
	probe := path.Join(probesDir, s.Host)
	if err := store.Put(ctx, probe, []byte(s.Host)); err != nil {
		return err
	}
	_, err = store.List(ctx, path.Dir(probe))
	if err == nil {
		_, err = store.Get(ctx, probe, 0, 1)
	}
	return cmp.Or(err, store.Delete(ctx, probe))
}

// OffsitePoints implements a call of workerapi.Calls.
func (s *Store) OffsitePoints(ctx context.Context, name, target string) (all []workerapi.OffsitePoint, err error) {
	names := []string{name}
	if name == "" {
		if names, err = s.workloadsAt(ctx, target); err != nil {
			return nil, err
		}
	}
	for _, name := range names {
		repo, err := s.offsite(target, name)
		if err != nil {
			return nil, err
		}
		snapshots, err := repo.Snapshots(ctx)
		if err != nil {
			return nil, err
		}
		for _, one := range slices.Backward(snapshots) {
			p := offsitePoint(name, one)
			p.Target = target
			all = append(all, p)
		}
	}
	return all, nil
}

func (s *Store) workloadsAt(ctx context.Context, target string) ([]string, error) {
	store, err := repository.OpenStore(target, "", s.Credentials)
	if err != nil {
		return nil, err
	}
	all, err := store.List(ctx, "")
	names := map[string]bool{}
	for _, o := range all {
		if name, rest, _ := strings.Cut(o.Name, "/"); repository.IsSnapshot(rest) && workload.ValidName("service", name) == nil {
			names[name] = true
		}
	}
	return slices.Sorted(maps.Keys(names)), err
}

// findOffsite returns an off-site point's snapshot with its key.
func (s *Store) findOffsite(ctx context.Context, name string, of workerapi.PointRef) (far *repository.Repository, _ repository.Snapshot, _ *atrest.Key, err error) {
	var none repository.Snapshot
	ring, err := atrest.NewKey(of.Key)
	if err == nil {
		far, err = s.offsite(of.Target, name)
	}
	if err != nil {
		return nil, none, nil, err
	}
	all, err := far.Snapshots(ctx)
	i := slices.IndexFunc(all, func(one repository.Snapshot) bool { return path.Join(name, one.Object()) == of.Dir })
	switch {
	case err != nil:
		return nil, none, nil, err
	case i < 0:
		return nil, none, nil, errs.New(errs.NotFound, "%s no longer has the point %s", of.Target, of.Dir).WithNext("repeat the command")
	case ring.For(all[i].Key) == nil:
		return nil, none, nil, errs.New(errs.Refused, "the point %s is encrypted by another key than the service's", of.Dir).
			WithNext("give the recovery key of the cluster that wrote it: --recovery-key FILE")
	case offsitePoint(name, all[i]).Time.IsZero():
		return nil, none, nil, workerapi.Damaged(offsitePoint(name, all[i]).Damage)
	}
	return far, all[i], ring.For(all[i].Key), nil
}

// FetchPoint implements a call of workerapi.Calls. The point is packed here. After an outage its packs stay for the next call.
func (s *Store) FetchPoint(ctx context.Context, name string, from workerapi.PointRef, progress func(workerapi.Copied) error) (err error) {
	far, snapshot, key, err := s.findOffsite(ctx, name, from)
	if err != nil {
		return err
	}
	k := s.of(name)
	done, err := k.history.write(ctx)
	if err != nil {
		return err
	}
	defer done()
	found := offsitePoint(name, snapshot)
	p := found.Point
	defer func() {
		if err == nil {
			k.history.noteFetched(from.Target, found)
		}
	}()
	s.mu.Lock()
	i := slices.IndexFunc(k.older, func(q workerapi.Point) bool { return q.Dir == k.olderDir(p) })
	has := i >= 0 && k.older[i].Damage == ""
	s.mu.Unlock()
	if has {
		return nil
	}
	if err := checkDiskSpace(snapshot.Size, s.dir); err != nil { // to unpack it
		return err
	}
	err = k.history.repo.Copy(ctx, key, far, snapshot, func(done int64) {
		_ = progress(workerapi.Copied{Done: done, Total: snapshot.Size}) // a caller that has gone ends ctx
	})
	if err != nil {
		if errs.KindOf(err) != errs.Unavailable || errors.Is(err, repository.ErrDamaged) {
			k.history.prune(s.ctx, repository.Pruning{})
		}
		k.removeRemainsAfter(fetchResumesWithin)
		return errs.Wrap(asDamage(err), "fetch the restore point of %s from %s", name, from.Target)
	}
	s.mu.Lock()
	k.older = slices.DeleteFunc(slices.Clone(k.older), func(q workerapi.Point) bool { return q.Dir == k.olderDir(p) }) // a damaged copy
	s.mu.Unlock()
	return k.history.listPacked(s.ctx)
}

// noteFetched notes that a point is at a target. The host that has copied it there may be lost.
func (h *history) noteFetched(target string, p workerapi.OffsitePoint) {
	h.note(func(n *historyNotes) {
		known := workerapi.Point{Epoch: n.Offsite.Epoch, Time: n.Offsite.Newest}
		if cmp.Or(n.Offsite.Target, target) == target && known.Compare(workerapi.Point{Epoch: p.Epoch, Time: p.Time}) < 0 {
			n.Offsite.Target, n.Offsite.Epoch, n.Offsite.Newest, n.Offsite.NoRecoveryKey = target, p.Epoch, p.Time, len(p.Wrapped) == 0
		}
	})
}
