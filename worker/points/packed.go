package points

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"drover/internal/crypto/atrest"
	"drover/internal/crypto/keyring"
	"drover/internal/crypto/recoverykey"
	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/repository"
)

// A packed point is a snapshot in the workload's repository. Its directory has only the store's own files, and is made
// again from the snapshot if it is missing. To be restored, the point is unpacked into a directory of its own.

const (
	repositoryDir  = "repository"
	packedFile     = "packed" // in the directory of a packed point; it has the key's ID and the snapshot's name
	unpackedPrefix = "unpacked-"
)

// label is what a snapshot says of its point without the key.
type label struct {
	workerapi.Point
	Wrapped recoverykey.Wrapped `json:"wrapped,omitempty"`
}

func labelOf(s repository.Snapshot) (l label, err error) {
	if s.Err != nil {
		return l, s.Err
	}
	if err := json.Unmarshal(s.Label, &l); err != nil || snapshotName(l.Point) != s.Name {
		return label{}, errs.New(errs.Failed, "%s %w: it describes no restore point", s.Name, repository.ErrDamaged)
	}
	return l, nil
}

// snapshotName returns a name that sorts as its point does.
func snapshotName(p workerapi.Point) string {
	return fmt.Sprintf("%010d-%020d-%s", uint64(p.Epoch), p.Number, p.Time.UTC().Format("20060102T150405.000000000Z"))
}

// packedIn returns the key and the name of the snapshot that a point's directory stands for.
func packedIn(dir string) (s repository.Snapshot, packed bool) {
	text, err := os.ReadFile(filepath.Join(dir, packedFile))
	s.Key, s.Name, _ = strings.Cut(string(text), "/")
	return s, err == nil
}

// snapshotOf returns the snapshot of a packed point.
func (h *history) snapshotOf(ctx context.Context, dir string) (repository.Snapshot, error) {
	want, _ := packedIn(dir)
	all, err := h.repo.Snapshots(ctx)
	if err != nil {
		return want, err
	}
	if i := slices.IndexFunc(all, func(s repository.Snapshot) bool { return s.Key == want.Key && s.Name == want.Name }); i >= 0 {
		return all[i], nil
	}
	return want, fmt.Errorf("%s %w: it has no point %s", h.repo, repository.ErrDamaged, want.Name)
}

// asDamage turns a repository's damage into the error by which coordinators know it.
func asDamage(err error) error {
	if errors.Is(err, repository.ErrDamaged) && workerapi.DamageIn(err) == "" {
		return workerapi.Damaged(err.Error())
	}
	return err
}

// contentOf returns the directory of a whole point without the store's own files.
func contentOf(dir string, key *atrest.Key) repository.Dir {
	return repository.Dir{Path: dir, Key: key, Skip: unsealed}
}

// pack stores the whole point in a directory as a snapshot. The caller holds history.writing.
func (h *history) pack(ctx context.Context, p workerapi.Point, from string, key *atrest.Key) error {
	if err := cmp.Or(checkIdentity(from, p, key.Secret()), CheckLayout(ctx, from, key)); err != nil { // packing would hide it
		return err
	}
	p.Dir, p.Bytes, p.Resume, p.Verified, p.Until = "", 0, "", time.Time{}, time.Time{}
	text, err := json.Marshal(label{p, WrappedKey(from)})
	if err != nil {
		return err
	}
	return h.repo.Save(ctx, key, snapshotName(p), text, sparing{contentOf(from, key), h.k.dir})
}

// sparing is a source that fails before its copy fills the disk, which the newest points need.
type sparing struct {
	repository.Source
	disk string
}

func (s sparing) Walk(ctx context.Context, q repository.Query, to repository.Sink) error {
	return s.Source.Walk(ctx, q, &sparingSink{Sink: to, disk: s.disk})
}

type sparingSink struct {
	repository.Sink
	disk string
	left int // bytes until free disk space is checked again
}

func (s *sparingSink) Data(at int64, data []byte) error {
	if s.left -= len(data); s.left < 0 {
		if err := checkDiskSpace(2*repository.MostPack, s.disk); err != nil {
			return err
		}
		s.left = repository.MostPack
	}
	return s.Sink.Data(at, data)
}

// listPacked gives each snapshot of the repository its directory and its place among the older points, with its share
// of the disk. The caller holds history.writing.
func (h *history) listPacked(ctx context.Context) error {
	s, k := h.s, h.k
	all, err := h.repo.Snapshots(ctx)
	if err != nil {
		return err
	}
	s.mu.Lock()
	listed := map[string]bool{}
	for _, p := range k.older {
		listed[p.Dir] = true
	}
	s.mu.Unlock()
	shares := map[string]int64{}
	for _, one := range all {
		l, unreadable := labelOf(one)
		if unreadable != nil { // its directory still stands for it
			continue
		}
		l.Dir, l.Bytes = k.olderDir(l.Point), one.Stored
		if !listed[l.Dir] {
			err = errors.Join(err, h.addPacked(one, l))
		}
		if _, packed := packedIn(l.Dir); packed {
			shares[l.Dir] = one.Stored
		}
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i, p := range k.older {
		if bytes, packed := shares[p.Dir]; packed {
			k.older[i].Bytes = bytes
		}
	}
	return err
}

func (h *history) addPacked(of repository.Snapshot, l label) error {
	if l.Workload != filepath.Base(h.k.dir) {
		return errs.New(errs.Invalid, "%s has a restore point of %q", h.repo, l.Workload)
	}
	err := errors.Join(beginPoint(l.Dir), noteWrapped(l.Dir, l.Wrapped),
		os.WriteFile(filepath.Join(l.Dir, keyFile), []byte(of.Key), 0o600),
		os.WriteFile(filepath.Join(l.Dir, packedFile), []byte(of.Key+"/"+of.Name), 0o600))
	if err == nil {
		err = h.s.write(l.Dir, l.Point)
	}
	if err != nil {
		return err
	}
	h.s.mu.Lock()
	defer h.s.mu.Unlock()
	h.k.older = append(h.k.older, l.Point)
	return nil
}

// packWhole packs one older point that is whole, such as the last of an epoch. The caller holds history.writing.
func (h *history) packWhole(ctx context.Context, ring *atrest.Key) {
	h.s.mu.Lock()
	older := slices.DeleteFunc(slices.Clone(h.k.older), func(p workerapi.Point) bool {
		return predatesRepositories(p) || p.Damage != "" || h.pins[p.Dir] > 0
	})
	h.s.mu.Unlock()
	for _, p := range older {
		if _, packed := packedIn(p.Dir); packed || h.whole[p.Dir] || ring.For(keyOf(p.Dir)) == nil {
			continue
		}
		err := h.pack(ctx, p, p.Dir, ring.For(keyOf(p.Dir)))
		if err == nil {
			err = h.replaceWhole(p)
		}
		if err != nil && ctx.Err() == nil {
			h.whole[p.Dir] = true
			h.s.warn("an older restore point stays a whole copy", "dir", p.Dir, "error", err)
		}
		return
	}
}

// replaceWhole removes the whole copy of a point that has been packed, unless somebody has begun to use it.
func (h *history) replaceWhole(p workerapi.Point) error {
	s := h.s
	aside := filepath.Join(h.k.dir, unpackedPrefix+filepath.Base(p.Dir))
	defer s.remove(aside)
	s.mu.Lock()
	if h.pins[p.Dir] == 0 && os.Rename(p.Dir, aside) == nil {
		h.k.older = slices.DeleteFunc(slices.Clone(h.k.older), func(q workerapi.Point) bool { return q.Dir == p.Dir })
	}
	s.mu.Unlock()
	return h.listPacked(s.ctx)
}

// prune frees what removed points have used. The caller holds history.writing.
func (h *history) prune(ctx context.Context, how repository.Pruning) {
	if err := errors.Join(h.repo.Prune(ctx, how), h.listPacked(h.s.ctx)); err != nil && ctx.Err() == nil {
		h.s.warn("the room of removed restore points is not free yet", "dir", h.k.dir, "error", err)
	}
}

// open implements Store.Use for an older point. It unpacks a packed one into a temporary directory.
func (h *history) open(dir string, secret keyring.Secret) (at string, release func(), err error) {
	if p, waits := h.takeOver(dir); waits {
		return p.at, p.release, nil
	}
	done, err := h.pin(dir)
	if _, packed := packedIn(dir); err != nil || !packed {
		return dir, done, err
	}
	if at, err = os.MkdirTemp(h.k.dir, unpackedPrefix); err != nil {
		done()
		return "", nil, errs.Wrap(err, "unpack the restore point in %s", dir)
	}
	release = func() {
		h.s.remove(at)
		done()
	}
	if err := h.unpack(context.WithoutCancel(h.s.ctx), dir, at, secret); err != nil {
		release()
		return "", nil, errs.Wrap(asDamage(err), "unpack the restore point in %s", dir)
	}
	return at, release, nil
}

// unpack writes the packed point of a directory into an empty one, as a whole point that is not flushed.
func (h *history) unpack(ctx context.Context, dir, to string, secret keyring.Secret) error {
	key, err := KeyFor(dir, secret)
	if err != nil {
		return err
	}
	snapshot, err := h.snapshotOf(ctx, dir)
	if err != nil {
		return err
	}
	from, err := h.repo.Read(ctx, key, snapshot)
	if err != nil {
		return err
	}
	l, err := labelOf(snapshot)
	if err == nil {
		err = checkDiskSpace(snapshot.Size, to)
	}
	if err == nil {
		err = repository.Dir{Path: to, Key: key}.Fill(ctx, from)
	}
	if err == nil && l.Sealed {
		err = Reseal(ctx, to, key, l.Point)
	}
	if err != nil {
		return err
	}
	l.Bytes = sized(to)
	return errors.Join(noteKey(to, key), noteWrapped(to, l.Wrapped), writeJSON(filepath.Join(to, stateFile), state{Format: formatOf(to), Point: l.Point}))
}

// Content returns the files of a point on this host, or at an off-site target, without unpacking it. They stay unchanged
// until release is called.
func (s *Store) Content(ctx context.Context, name string, of workerapi.PointRef) (_ repository.Source, release func(), err error) {
	if of.Target != "" {
		repo, snapshot, key, err := s.findOffsite(ctx, name, of)
		if err != nil {
			return nil, nil, err
		}
		from, err := repo.Read(ctx, key, snapshot)
		return from, func() {}, err
	}
	if filepath.Dir(of.Dir) != filepath.Join(s.dir, name) {
		return nil, nil, errs.New(errs.Invalid, "%s is no restore point of %s", of.Dir, name)
	}
	k, dir := s.of(name), of.Dir
	_, packed := packedIn(dir)
	if packed {
		release, err = k.history.pin(dir)
	} else {
		release, err = s.With(dir, of.Key, func(at string) error {
			dir = at
			key, err := KeyFor(at, of.Key)
			if err != nil {
				return err
			}
			return CheckLayout(ctx, at, key)
		})
	}
	if err != nil {
		return nil, nil, err
	}
	from, err := k.content(ctx, dir, of.Key)
	if err != nil {
		release()
		return nil, nil, err
	}
	return from, release, nil
}

func (k *kept) content(ctx context.Context, dir string, secret keyring.Secret) (repository.Source, error) {
	key, err := KeyFor(dir, secret)
	if err != nil {
		return nil, err
	}
	if _, packed := packedIn(dir); !packed {
		return contentOf(dir, key), nil
	}
	snapshot, err := k.history.snapshotOf(ctx, dir)
	if err != nil {
		return nil, err
	}
	return k.history.repo.Read(ctx, key, snapshot)
}
