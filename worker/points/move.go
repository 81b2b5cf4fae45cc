package points

import (
	"context"
	"crypto/sha256"
	"errors"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"drover/internal/crypto/keyring"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
	"drover/worker/files/mirror"
)

// MoveConfig is what moving the points of a workload to another host needs.
type MoveConfig struct {
	Host  string          // this one
	Epoch migration.Epoch // of the permit
	To    workerapi.PointHost
	Key   keyring.Secret // the workload's
	Copy  bool           // the points stay here too
	Only  time.Time      // with Copy, the instant of the one point to send; zero for all
	// Dial opens a channel to the other host.
	Dial func(ctx context.Context, to workerapi.PointHost, t pki.Transfer) (net.Conn, error)
}

func (cfg MoveConfig) dial(ctx context.Context, name string) (net.Conn, error) {
	return cfg.Dial(ctx, cfg.To, pki.Transfer{
		Migration: migration.ID(name), Epoch: cfg.Epoch, Source: cfg.Host, Target: cfg.To.Host, Direction: pki.MovedPoints,
	})
}

// Move sends all of a workload's points to another host as they are stored, and removes them here once it has all. A
// repeated call sends only the missing ones. If a point is too damaged to be sent, the others are sent, all stay here,
// and Move fails.
func (s *Store) Move(ctx context.Context, name string, cfg MoveConfig) error {
	k := s.of(name)
	if !cfg.Copy {
		k.handover.Lock()
		defer k.handover.Unlock()
	}
	k.copying.Lock()
	key, _ := KeyFor(k.sides[k.base].dir, cfg.Key) // only changes that are still to be replayed need it
	err := k.follower.settle(key)
	k.copying.Unlock()
	unsent := errs.Wrap(err, "move the restore points of %s from %s", name, cfg.Host)
	if err != nil && damageIn(err) == "" {
		return unsent
	}
	all := slices.DeleteFunc(s.Points(name), func(p workerapi.Point) bool { return cfg.Copy && !cfg.Only.IsZero() && !p.Time.Equal(cfg.Only) })
	moved, err := k.history.movePacked(ctx, all, cfg)
	if err != nil {
		return errs.Wrap(err, "move the older restore points of %s from %s to %s", name, cfg.Host, cfg.To.Host)
	}
	for _, p := range all {
		if moved[p.Dir] || cfg.Copy && p.Damage != "" {
			continue
		}
		if err := s.moveOne(ctx, p, cfg); err != nil {
			unsent = errs.New(errs.KindOf(err), "move the restore point of %s from %s to %s: %w", name, p.Time.UTC().Format(time.DateTime), cfg.To.Host, err).
				WithNext("%s", errs.NextOf(err))
			if p.Damage == "" && damageIn(err) == "" {
				break
			}
		}
	}
	if unsent != nil {
		return unsent
	}
	if cfg.Copy {
		if len(all) > 0 && all[0].Damage != "" { // else the leader would wait for the other host to report it
			return errs.Wrap(workerapi.Damaged(all[0].Damage), "copy a restore point of %s to %s", name, cfg.To.Host)
		}
		return nil
	}
	return s.drop(ctx, name, func(now []workerapi.Point) error {
		if len(now) > 0 && (len(all) == 0 || compare(now[0], all[0]) != 0) {
			return errs.New(errs.Conflict, "a newer restore point of %s has come meanwhile", name).WithNext("try again")
		}
		return nil
	})
}

func (s *Store) moveOne(ctx context.Context, p workerapi.Point, cfg MoveConfig) error {
	dir, release, err := s.Use(p.Dir, cfg.Key)
	if err != nil {
		return err
	}
	defer release()
	moved, err := readState(dir)
	if err != nil {
		return err
	}
	conn, err := cfg.dial(ctx, p.Workload)
	if err != nil {
		return err
	}
	defer conn.Close()
	to, err := offerTo(ctx, cfg.To.Host, conn, offer{Workload: p.Workload, Epoch: cfg.Epoch, Source: cfg.Host, Moved: &moved})
	if errors.Is(err, errHave) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := to.sendDir(ctx, dir); err != nil {
		return err
	}
	return to.finish(p.Time)
}

// sendDir sends the directory of a point as it is.
func (s *sending) sendDir(ctx context.Context, dir string) error {
	d, err := os.Open(dir)
	if err != nil {
		return err
	}
	defer d.Close()
	out, err := compressed([]*sending{s}, true)
	if err != nil {
		return err
	}
	files := mirror.NewSource()
	defer files.Close()
	options := mirror.PassOptions{
		When: mirror.Still, Last: true, Writers: mirror.FindWriters(mirror.Still, nil, func() []int { return nil }),
		Lend: func(int64) int64 { return 0 }, // there is no second pass
	}
	_, err = files.Pass(ctx, []mirror.Volume{{Number: whole, Dir: d, Skip: isState}}, options, out)
	return errors.Join(err, out.Close())
}

func isState(path string) bool { return strings.HasPrefix(path, stateFile) }

// takeOver receives points from another point host, unless this host is handing over its own.
func (s *Store) takeOver(ctx context.Context, o offer, conn net.Conn) error {
	k := s.of(o.Workload)
	if !k.handover.TryRLock() {
		return errs.New(errs.Conflict, "its own restore points of %s are leaving it", o.Workload).WithNext("try again")
	}
	defer k.handover.RUnlock()
	receive := s.receiveMoved
	if o.Packed {
		receive = s.receivePacked
	}
	err := receive(ctx, o, conn)
	if err != nil {
		k.removeRemainsAfter(s.keepRemains)
	}
	return err
}

// receiveMoved keeps a point that another host has kept until now. It lies beside the sides, as an older one does.
func (s *Store) receiveMoved(ctx context.Context, o offer, conn net.Conn) error {
	k := s.of(o.Workload)
	done, err := k.take(ctx)
	if err != nil {
		return err
	}
	defer done()
	p := o.Moved.Point
	s.mu.Lock()
	has := slices.ContainsFunc(k.points(), func(q workerapi.Point) bool { return compare(p, q) == 0 && q.Damage == "" })
	p.Dir = k.olderDir(p)
	if has = has || k.history.pins[p.Dir] > 0; !has && slices.ContainsFunc(k.older, func(q workerapi.Point) bool { return q.Dir == p.Dir }) {
		k.older = slices.DeleteFunc(slices.Clone(k.older), func(q workerapi.Point) bool { return q.Dir == p.Dir }) // it replaces a damaged copy
	}
	s.mu.Unlock()
	if has {
		return say(conn, answer{Have: true})
	}
	if err := beginPoint(p.Dir); err != nil {
		return err
	}
	if err := say(conn, answer{}); err != nil {
		return err
	}
	in := &frames{rw: conn, sum: sha256.New()}
	if err = applyTo(ctx, p.Dir, nil, in); err == nil {
		_, err = in.end()
	}
	if err == nil {
		o.Moved.Point = p
		err = writeState(p.Dir, *o.Moved)
	}
	if err != nil {
		s.remove(p.Dir)
		return err
	}
	s.mu.Lock()
	k.older = append(k.older, p)
	k.unreadable = slices.DeleteFunc(k.unreadable, func(q workerapi.Point) bool { return q.Dir == p.Dir })
	s.mu.Unlock()
	s.verifier.doubt(k, p.Dir)
	return say(conn, answer{})
}

// olderDir returns the directory for a point that is not one of the two sides.
func (k *kept) olderDir(p workerapi.Point) string {
	return filepath.Join(k.dir, olderPrefix+strconv.FormatInt(p.Time.UnixNano(), 10))
}
