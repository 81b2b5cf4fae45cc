package resources

import (
	"context"
	"encoding/json"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"time"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
	"drover/worker/records"
)

// A member of a set waits at most membersTimeout for the other members to make their directories, and checks every
// membersPoll.
const membersTimeout, membersPoll = time.Minute, 5 * time.Millisecond

// CheckCommonVolumes refuses a common volume that is a single file or lies behind a symbolic link. Members of a set
// match their volumes by path, which would give wrong results for these.
func CheckCommonVolumes(p records.Place) error {
	for _, v := range p.Volumes {
		if !v.Shared && p.CommonVolumes.Shares(v.Host) && (v.File || mounts.Resolve(v.Host) != filepath.Clean(v.Host)) {
			return errs.New(errs.Refused, "volume %s is also another member's, and is a single file or lies behind a symbolic link here", v.Host).
				WithNext("name a directory, by its real path")
		}
	}
	return nil
}

// ReceiveCommonVolumes is ReceiveVolumes for a tree that may have volumes in common with other members of its set. It
// returns when those members have made their directories too.
func (h *Host) ReceiveCommonVolumes(ctx context.Context, r *records.Record, save func() error) error {
	c := r.Place.CommonVolumes
	if c == nil {
		return h.ReceiveVolumes(r, save)
	}
	if err := errors.Join(CheckCommonVolumes(r.Place), h.mayArrive(*c)); err != nil {
		return err
	}
	for _, v := range volumes.OuterFirst(r.Place.Volumes) {
		if v.Shared {
			continue
		}
		isMember := func(o records.Record) bool { return c.Shares(v.Host) && c.Has(o.Spec.Name, o.Migration) }
		if other := h.userBesides(r.Spec.Name, v.Host, isMember); other != "" {
			return errVolumeTaken(v.Host, other)
		}
		if v.Inner {
			continue
		}
		err := h.ReceiveVolume(r.Spec.Name, &r.Place, v, save)
		for _, inner := range c.Inside(v.Host) {
			if err == nil {
				err = volumes.MakeAll(filepath.Join(v.Host, inner), 0o700, nil)
			}
		}
		if err != nil {
			return err
		}
	}
	r.Place.CommonVolumes = readied(*c, true)
	if err := save(); err != nil {
		return err
	}
	return h.awaitMembers(ctx, c)
}

func readied(c volumes.Common, ready bool) *volumes.Common {
	c.Ready = ready
	return &c
}

func (h *Host) awaitMembers(ctx context.Context, c *volumes.Common) error {
	ctx, cancel := context.WithTimeout(ctx, membersTimeout)
	defer cancel()
	for _, m := range c.Mates {
		if !wait.Until(ctx, membersPoll, func() bool {
			theirs := h.Store.Get(m.Name).Place.CommonVolumes
			return theirs != nil && theirs.Own.Migration == m.Migration && theirs.Ready
		}) {
			return errs.New(errs.Timeout, "%s has not made the volumes that it has in common with %s: %w", m.Name, c.Own.Name, ctx.Err())
		}
	}
	return nil
}

// departure is a member of a set that has left this host, or whose arrival was undone, while another member still had
// their common volumes. The last of the set to go cleans up for all. If one stays, so do the files.
type departure struct {
	Set       migration.ID  `json:"set"`
	Workload  string        `json:"workload"`
	Migration migration.ID  `json:"migration"`
	Place     records.Place `json:"place"` // only the volumes in common, and Made
}

func (h *Host) departureList() string { return filepath.Join(h.Store.Dir(), "departures.json") }

// changeDepartures calls f with the stored list of departures, and saves the list that f returns unless f fails. Calls
// are serialised.
func (h *Host) changeDepartures(f func([]departure) ([]departure, error)) error {
	h.departures.Lock()
	defer h.departures.Unlock()
	var all []departure
	text, err := os.ReadFile(h.departureList())
	if err == nil {
		err = json.Unmarshal(text, &all)
	}
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return errs.New(errs.Failed, "read which members of sets have left: %w", err).WithNext("remove %s; their files then stay", h.departureList())
	}
	if all, err = f(all); err != nil {
		return err
	}
	if len(all) == 0 {
		return errs.Except(os.Remove(h.departureList()), fs.ErrNotExist)
	}
	if text, err = json.Marshal(all); err != nil {
		return err
	}
	return durable.Replace(h.departureList(), text)
}

// mayArrive refuses a member that has been here and left in the same move. It would set the other members' files aside.
func (h *Host) mayArrive(c volumes.Common) error {
	return h.changeDepartures(func(all []departure) ([]departure, error) {
		if slices.ContainsFunc(all, func(d departure) bool { return d.Migration == c.Own.Migration }) {
			return nil, errs.New(errs.Conflict, "its arrival with its set was undone already").WithNext("migrate again")
		}
		return slices.DeleteFunc(all, func(d departure) bool { return d.Workload == c.Own.Name }), nil
	})
}

// leaveCommonVolumes is leaveVolumes for a tree that may have volumes in common with other members of its set.
// Idempotent.
func (h *Host) leaveCommonVolumes(s workload.Spec, p records.Place) error {
	c := p.CommonVolumes
	if c == nil || c.Own.Migration != h.Store.Get(s.Name).Migration {
		return h.leaveVolumes(s, p)
	}
	h.Store.Change(s.Name, func(r *records.Record) { r.Place.CommonVolumes = readied(*c, false) }) // first: a member that is missed below must not go on
	own, d := records.Place{Made: p.Made}, departure{c.Set, s.Name, c.Own.Migration, records.Place{Made: p.Made}}
	for _, v := range p.Volumes {
		if !v.Shared && c.Shares(v.Host) {
			d.Place.Volumes = append(d.Place.Volumes, v)
		} else {
			own.Volumes = append(own.Volumes, v)
		}
	}
	var failed error
	err := h.changeDepartures(func(all []departure) ([]departure, error) {
		all = append(slices.DeleteFunc(all, func(o departure) bool { return o.Workload == s.Name }), d)
		ours := slices.DeleteFunc(slices.Clone(all), func(o departure) bool { return o.Set != c.Set })
		if h.stillUsed(ours) {
			return all, nil
		}
		if failed = h.cleanUp(ours); failed != nil {
			return all, nil //nolint:nilerr // the list is saved for the next attempt
		}
		return slices.DeleteFunc(all, func(o departure) bool { return o.Set == c.Set }), nil
	})
	return errors.Join(err, failed, h.leaveVolumes(s, own))
}

// stillUsed reports whether a workload that is still on this host uses a volume of one of the departed members.
func (h *Host) stillUsed(left []departure) bool {
	hasLeft := func(r records.Record) bool {
		return slices.ContainsFunc(left, func(d departure) bool { return d.Workload == r.Spec.Name && d.Migration == r.Migration })
	}
	return slices.ContainsFunc(left, func(d departure) bool {
		return slices.ContainsFunc(d.Place.Volumes, func(v volumes.Volume) bool { return h.userBesides("", v.Host, hasLeft) != "" })
	})
}

// cleanUp removes the volumes that members had in common, and restores what those replaced.
func (h *Host) cleanUp(left []departure) (all error) {
	var leaving []volumes.Volume
	for _, d := range left {
		leaving = append(leaving, d.Place.Volumes...)
	}
	var made records.Place
	for _, d := range left {
		made.Made = append(made.Made, d.Place.Made...)
	}
	for _, v := range inLeavingOrder(made, leaving) {
		owner := left[slices.IndexFunc(left, func(d departure) bool { return slices.Contains(d.Place.Volumes, v) })]
		all = errors.Join(all, LinksOn(h).TakeBack(LinksTo(v.Host)), h.leaveVolume(owner.Workload, owner.Place, v, leaving))
	}
	for _, d := range left {
		h.RemoveMade(d.Workload, d.Place)
	}
	return all
}
