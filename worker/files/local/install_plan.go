package local

import (
	"bytes"
	"context"
	"maps"
	"os"
	"path"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/worker/files/inventory"
	"drover/worker/files/mirror"
	"drover/worker/host/mounts"
)

// installPlan is what a Merge would do.
type installPlan struct {
	Changes []installChange
	// Kept are the host's files that differ from the copy's, and stay.
	Kept []string
}

// planner compares one part.
type planner struct {
	*Merge
	installPart
	ctx  context.Context
	plan *installPlan
	// parent is the directory that has the part on the host, without links.
	parent string
}

// Plan adds the changes that a part needs to p. If only is not nil, just those paths of it are compared, in order.
func (m *Merge) Plan(ctx context.Context, p *installPlan, part installPart, only []string) error {
	w := planner{Merge: m, installPart: part, ctx: ctx, plan: p, parent: path.Dir(part.Path)}
	if m.Root == "" {
		if err := osfile.Reachable(w.parent); err != nil {
			return err
		}
		w.parent = mounts.Resolve(w.parent)
	}
	before := len(p.Changes)
	if err := w.addParents(path.Dir(part.Path), w.parent); err != nil {
		return err
	}
	withParents := len(p.Changes)
	var err error
	if only == nil {
		err = w.compare(part.Path, true)
	} else {
		err = w.compareOnly(only)
	}
	if len(p.Changes) == withParents {
		p.Changes = p.Changes[:before]
	}
	for _, c := range p.Changes[before:] {
		if m.brought == nil {
			m.brought, m.broughtTimes = map[string]bool{}, map[string]int64{}
		}
		if c.Do != adjust {
			m.brought[c.from] = c.Do != remove
		}
		if c.to != nil {
			m.broughtTimes[c.from] = c.to.Mtime
		}
	}
	return errs.Wrap(err, "compare %s", part.Path)
}

// compareOnly compares single paths. Of a directory that both have it compares only the attributes.
func (w *planner) compareOnly(paths []string) error {
	var done inventory.Paths
	for _, at := range paths {
		if done.Covers(at) || w.Except.Covers(at) {
			continue
		}
		for at != w.Path && !w.isDirOnBoth(path.Dir(at)) {
			at = path.Dir(at)
		}
		if !w.isDirOnBoth(at) {
			done.Add(at)
		}
		if err := w.compare(at, done.Has(at)); err != nil {
			return err
		}
	}
	return nil
}

func (w *planner) isDirOnBoth(at string) bool {
	return isDir(statOf(w.Copy+at)) && isDir(statOf(w.Root+w.onHost(at)))
}

// onHost returns the host's path for one of the part.
func (w *planner) onHost(at string) string { return path.Join(w.parent, at[len(path.Dir(w.Path)):]) }

// addParents plans the directories above a part that the host lacks.
func (w *planner) addParents(dir, onHost string) error {
	if statOf(w.Root+onHost) != nil || w.brought[dir] {
		return nil
	}
	if err := w.addParents(path.Dir(dir), path.Dir(onHost)); err != nil {
		return err
	}
	st := statOf(w.Copy + dir)
	if st == nil { // so is the part
		return nil
	}
	a, err := w.attributes(dir, st)
	w.plan.Changes = append(w.plan.Changes, installChange{Do: makeDir, Path: inventory.Path(onHost), from: dir, to: a})
	return err
}

// statOf returns nil if nothing is at a path.
func statOf(at string) *unix.Stat_t {
	var st unix.Stat_t
	if unix.Lstat(at, &st) != nil {
		return nil
	}
	return &st
}

func isDir(st *unix.Stat_t) bool { return st != nil && st.Mode&unix.S_IFMT == unix.S_IFDIR }

// attributes returns those that a file of the copy is to have on the host.
func (w *planner) attributes(at string, st *unix.Stat_t) (*mirror.Attributes, error) {
	a, err := mirror.AttributesAt(unix.AT_FDCWD, w.Copy+at, st)
	if err == nil {
		w.Owners.translate(a)
	}
	return a, err
}

// pair is what the copy and the host have at a path. Either may be nil.
type pair struct {
	at, onHost   string
	theirs, ours *unix.Stat_t
}

// compare plans one path, and if deep is set all below it.
func (w *planner) compare(at string, deep bool) error {
	p := pair{at: at, onHost: w.onHost(at), theirs: statOf(w.Copy + at)}
	p.ours = statOf(w.Root + p.onHost)
	return w.comparePair(p, deep)
}

func (w *planner) comparePair(p pair, deep bool) error {
	switch {
	case w.ctx.Err() != nil:
		return w.ctx.Err()
	case w.Except.Has(p.at), w.Untouchable.Covers(p.onHost), inventory.ClassOf(p.onHost) == inventory.Identity:
		return nil
	case inventory.IsGrant(p.at) && !w.IsReplacement, w.isLinkToVolume(p):
		return nil
	case p.theirs == nil:
		_, err := w.planAbsence(p, w.mode(p) == exact)
		return err
	case p.ours != nil && isDir(p.theirs) != isDir(p.ours):
		return w.planOtherKind(p)
	case isDir(p.theirs):
		return w.planDirectory(p, deep)
	}
	return w.planFile(p)
}

func (w *planner) add(do installAction, p pair, to *mirror.Attributes) *installChange {
	c := installChange{Do: do, Path: inventory.Path(p.onHost), from: p.at, to: to}
	if p.ours != nil {
		c.Had = true
		c.IsOwn = !w.IsKnown && !w.brought[p.at] && !isDir(p.ours) && !w.isShipped(p)
	}
	w.plan.Changes = append(w.plan.Changes, c)
	return &w.plan.Changes[len(w.plan.Changes)-1]
}

// names returns the entries that either side has in a directory, in order.
func (w *planner) names(p pair) ([]string, error) {
	all := map[string]bool{}
	for dir, st := range map[string]*unix.Stat_t{w.Copy + p.at: p.theirs, w.Root + p.onHost: p.ours} {
		if !isDir(st) {
			continue
		}
		entries, err := os.ReadDir(dir)
		if err != nil {
			return nil, err
		}
		for _, e := range entries {
			all[e.Name()] = true
		}
	}
	return slices.Sorted(maps.Keys(all)), nil
}

// below returns the pair for a name in a directory.
func (w *planner) below(p pair, name string) pair {
	next := pair{at: path.Join(p.at, name), onHost: path.Join(p.onHost, name)}
	if isDir(p.theirs) {
		next.theirs = statOf(w.Copy + next.at)
	}
	if isDir(p.ours) {
		next.ours = statOf(w.Root + next.onHost)
	}
	return next
}

// planAbsence plans a path that the copy lacks. With removes, the host's local files there go. isGone says that nothing
// will be left.
func (w *planner) planAbsence(p pair, removes bool) (isGone bool, _ error) {
	switch {
	case p.ours == nil:
		return true, nil
	case w.Except.Has(p.at), w.Untouchable.Has(p.onHost), inventory.ClassOf(p.onHost) == inventory.Identity:
		return false, nil
	case inventory.IsGrant(p.at), p.ours.Mode&unix.S_IFMT == unix.S_IFSOCK, w.isLinkToVolume(p):
		return false, nil
	case !isDir(p.ours):
		_, isPackages := w.packaged(p)
		isGone = w.Removed.Has(p.at) && w.Mode.replaces() || removes && !isPackages && !w.isShipped(p) && !w.isEdited(p)
		if isGone = isGone && !w.IsMountPoint.has(p.onHost); isGone {
			w.add(remove, p, nil)
		}
		return isGone, nil
	case !removes && !w.Removed.IsAbove(p.at):
		return false, nil
	}
	names, err := w.names(p)
	_, isPackages := w.Packages.At(p.onHost)
	isGone = removes && (!isPackages || p.theirs != nil) && !w.IsMountPoint.has(p.onHost)
	for _, name := range names {
		next := w.below(p, name)
		if next.ours != nil && isDir(next.ours) && next.ours.Dev != p.ours.Dev { // a mount point
			isGone = false
			continue
		}
		gone, err := w.planAbsence(next, removes)
		if err != nil {
			return false, err
		}
		isGone = isGone && gone
	}
	if isGone && err == nil {
		w.add(remove, p, nil)
	}
	return isGone, err
}

// planOtherKind plans a path at which one side has a directory, and the other something else.
func (w *planner) planOtherKind(p pair) error {
	before := len(w.plan.Changes)
	isGone, err := w.planAbsence(p, w.mode(p).replaces())
	if err != nil {
		return err
	}
	if !isGone {
		w.plan.Changes = w.plan.Changes[:before]
		w.plan.Kept = append(w.plan.Kept, p.onHost)
		return nil
	}
	p.ours = nil
	return w.comparePair(p, true)
}

func (w *planner) planDirectory(p pair, deep bool) error {
	to, err := w.attributes(p.at, p.theirs)
	if err != nil {
		return err
	}
	if p.ours == nil {
		w.add(makeDir, p, to)
	} else if w.mode(p).replaces() && !inventory.IsShared(p.at) {
		has, err := mirror.AttributesAt(unix.AT_FDCWD, w.Root+p.onHost, p.ours)
		if err != nil {
			return err
		}
		if !sameAttributes(has, to) {
			w.add(adjust, p, to)
		}
	}
	if !deep {
		return nil
	}
	names, err := w.names(p)
	for _, name := range names {
		if err := w.comparePair(w.below(p, name), true); err != nil {
			return err
		}
	}
	return err
}

// planFile plans a file, link or node of the copy, where the host has nothing or no directory.
func (w *planner) planFile(p pair) error {
	to, err := w.attributes(p.at, p.theirs)
	if err != nil {
		return err
	}
	w.noteName(p.at, p.theirs)
	isShipped, mode := w.Shipped.Has(p.at), w.mode(p)
	if p.ours == nil {
		_, isInstalled := w.Packages.At(p.onHost)
		if !isShipped || isInstalled && mode == exact { // else it is for its package to bring
			w.add(put, p, to)
		}
		return nil
	}
	if w.Packages.IsEmpty() && inventory.IsPackageArea(p.onHost) {
		return nil
	}
	if isShipped && (mode != exact || w.isShipped(p)) {
		return nil
	}
	if inventory.IsKeyList(p.at) && p.ours.Mode&unix.S_IFMT == unix.S_IFREG && p.theirs.Mode&unix.S_IFMT == unix.S_IFREG {
		return w.planKeys(p, to)
	}
	switch isEqual, err := w.isEqual(p, to); {
	case err != nil:
		return err
	case isEqual:
		if mode != add && p.ours.Mtim != p.theirs.Mtim && !w.isShipped(p) { // so that the hosts' sums agree from now on
			w.add(adjust, p, to)
		}
	case !w.mayReplace(p, mode):
		w.plan.Kept = append(w.plan.Kept, p.onHost)
	default:
		w.add(put, p, to)
	}
	return nil
}

// planKeys adds the copy's SSH keys to the host's, so that nobody who has set the host up is locked out.
func (w *planner) planKeys(p pair, to *mirror.Attributes) error {
	theirs, err := readHead(w.Copy + p.at)
	if err != nil {
		return err
	}
	ours, err := readHead(w.Root + p.onHost)
	if err != nil {
		return err
	}
	lines := bytes.Split(bytes.TrimSuffix(ours, []byte("\n")), []byte("\n"))
	had := len(lines)
	for line := range bytes.SplitSeq(theirs, []byte("\n")) {
		if len(line) > 0 && !slices.ContainsFunc(lines, func(has []byte) bool { return bytes.Equal(has, line) }) {
			lines = append(lines, line)
		}
	}
	if len(lines) > had {
		c := w.add(put, p, to)
		c.content, c.IsOwn = append(bytes.Join(lines, []byte("\n")), '\n'), false
	}
	return nil
}

// isEqual reports whether a program would find no difference between two files, apart from their times.
func (w *planner) isEqual(p pair, to *mirror.Attributes) (bool, error) {
	has, err := mirror.AttributesAt(unix.AT_FDCWD, w.Root+p.onHost, p.ours)
	switch {
	case err != nil || !sameAttributes(has, to):
		return false, err
	case to.Mode&unix.S_IFMT != unix.S_IFREG:
		return true, nil
	case p.ours.Size != p.theirs.Size:
		return false, nil
	}
	return sameContent(w.Copy+p.at, w.Root+p.onHost)
}
