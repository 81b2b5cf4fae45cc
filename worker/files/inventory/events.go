package inventory

import (
	"context"
	"path"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// A directory whose files are opened again and again reports that less and less often.
const (
	leastMute = 2 * time.Second
	maxMute   = 10 * time.Minute
)

// Run takes events as they come, so that their processes are still there to be identified. It returns when ctx ends.
func (inv *Inventory) Run(ctx context.Context) {
	if inv.watch == nil {
		return
	}
	defer context.AfterFunc(ctx, inv.watch.interrupt)()
	for next := time.Now(); ctx.Err() == nil; {
		inv.watch.wait(int(leastMute.Milliseconds()))
		inv.TakeEvents()
		if now := time.Now(); now.After(next) {
			inv.unmute(now)
			next = now.Add(leastMute / 2)
		}
	}
}

// mark makes an open directory report its next change. It returns false if that is not possible.
func (inv *Inventory) mark(d *dir, fd int) bool {
	if inv.watch == nil {
		return true // each Refresh lists everything
	}
	h, err := handleOf(fd)
	if err != nil {
		return false
	}
	inv.mu.Lock()
	mask := uint64(changes | scope)
	if d.mutedUntil.IsZero() || len(d.mutedFiles) > 0 {
		mask |= opens
	}
	if d.isAttached() {
		inv.setHandleLocked(d, h)
	}
	inv.mu.Unlock()
	return inv.watch.add(fd, ".", mask) == nil
}

// TakeEvents returns when all events from before the call have had their effect.
func (inv *Inventory) TakeEvents() {
	w := inv.watch
	if w == nil {
		return
	}
	w.reading.Lock()
	defer w.reading.Unlock()
	const maxReads = 64 // more than a full queue needs
	for range maxReads {
		all := w.read()
		if len(all) == 0 {
			return
		}
		for _, use := range inv.apply(all) {
			if inv.cfg.OnUse != nil && !inv.isInCheckpoint(use.Path) { // CRIU works there in the service's cgroup
				inv.cfg.OnUse(use)
			}
		}
	}
}

func (inv *Inventory) isInCheckpoint(file string) bool {
	for dir := parentOf(file); !IsShared(dir); dir = parentOf(dir) {
		if unix.Access(inv.cfg.Root+path.Join(dir, checkpointMark), unix.F_OK) == nil {
			return true
		}
	}
	return false
}

// apply makes directories stale, and returns the uses of local files.
func (inv *Inventory) apply(all []event) (uses []Use) {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	for _, e := range all {
		if e.mask&unix.FAN_Q_OVERFLOW != 0 {
			inv.cfg.Log.Info("events of files were lost; the next look lists all files again")
			inv.top.markAllStale()
		}
		for _, d := range inv.byHandle[e.dir] {
			at := path.Join(d.path, e.name)
			isChange := e.mask&changes != 0
			isListing := e.mask&unix.FAN_ONDIR != 0 && !isChange
			isLocal := ClassOf(at) != Identity && (isChange || !isListing && !inv.isShippedLocked(d, at))
			switch {
			case isChange:
				inv.noteChangeLocked(d, e)
			case !isListing:
				inv.muteLocked(d, at)
			}
			if isLocal {
				uses = append(uses, Use{Pid: e.pid, Path: at, Changed: isChange})
			}
		}
	}
	return uses
}

// noteChangeLocked makes a directory stale. It need report no further change then. But a shared one goes on, unless it
// is flooded: the next may be another service's.
func (inv *Inventory) noteChangeLocked(d *dir, e event) {
	const sharedEvents = 32
	if e.name == "." && d.parent != nil {
		d.parent.markStale()
		inv.generation++ // its ACL or another attribute may be all that has changed
		d.noteChange(inv.generation)
	}
	d.markStale()
	if unlisted := d.events - d.listed; unlisted > sharedEvents || !IsShared(d.path) {
		inv.watch.remove(inv.cfg.Root+d.path, changes)
	}
}

// muteLocked switches off the reports that a file is opened: in a shared directory for that file, and else for all.
func (inv *Inventory) muteLocked(d *dir, at string) {
	const maxFiles = 1024
	if IsShared(d.path) && len(d.mutedFiles) < maxFiles {
		inv.watch.ignoreOpens(inv.cfg.Root+at, true)
		d.mutedFiles = append(d.mutedFiles, at)
	} else {
		inv.watch.remove(inv.cfg.Root+d.path, opens)
	}
	if d.mutedUntil.IsZero() {
		d.mutedFor = min(max(2*d.mutedFor, leastMute), maxMute)
		d.mutedUntil = time.Now().Add(d.mutedFor)
		inv.muted = append(inv.muted, d)
	}
}

// unmute switches on the reports whose time has come.
func (inv *Inventory) unmute(now time.Time) {
	inv.mu.Lock()
	defer inv.mu.Unlock()
	inv.muted = slices.DeleteFunc(inv.muted, func(d *dir) bool {
		if now.Before(d.mutedUntil) {
			return false
		}
		for _, at := range d.mutedFiles {
			inv.watch.ignoreOpens(inv.cfg.Root+at, false)
		}
		d.mutedUntil, d.mutedFiles = time.Time{}, nil
		if d.isAttached() {
			_ = inv.watch.add(unix.AT_FDCWD, inv.cfg.Root+d.path, opens|scope) // one that is gone has no files to open
		}
		return true
	})
}

// Listen makes all directories report the next opening of their files, as for a service that has just been adopted.
func (inv *Inventory) Listen() {
	if inv.watch == nil {
		return
	}
	inv.mu.Lock()
	for _, d := range inv.muted {
		d.mutedFor = 0
	}
	inv.mu.Unlock()
	inv.unmute(time.Now().Add(maxMute))
}
