package inventory

import (
	"encoding/binary"
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"time"

	"github.com/cespare/xxhash/v2"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/osfile"
)

// listing is what one look at a directory has found.
type listing struct {
	isMarked          bool
	isCheckpoint      bool
	dirs              map[string]unix.Stat_t
	own               tally
	files             map[string]file
	shipped, modified map[string]bool
	adjusted          map[string]bool
	version           uint64
	// linked is the number of its names if a local file in it has others, and else 0.
	linked int
}

// checkpointMark is in the directory of each of drover's checkpoints.
const checkpointMark = "drover-manifest.json"

// coarsest is more than the coarsest timestamp that a kernel gives. A file that has changed more recently may change again
// without a trace in its times.
const coarsest = 20 * time.Millisecond

// list brings one directory up to date if it is stale, and returns those in it that need a visit too.
func (inv *Inventory) list(d *dir) (next []*dir, _ error) {
	inv.mu.Lock()
	began, rules, isDue := d.events, inv.rules, d.isStale() && d.isAttached()
	if !isDue {
		defer inv.mu.Unlock()
		return d.leadingToStale(), nil
	}
	inv.mu.Unlock()

	l, err := inv.read(d, rules)
	if err != nil {
		return nil, err
	}

	inv.mu.Lock()
	defer inv.mu.Unlock()
	if began > d.listed && d.isAttached() { // else a later listing was quicker
		d.listed = began
		inv.takeLocked(d, l, rules)
		if isWatched := !inv.pollLocked(d, l.linked); !l.isMarked || !isWatched {
			d.markStale()
		}
	}
	return d.leadingToStale(), nil
}

// pollLocked reports whether each look is to list a directory, because a file in it can be changed under another name, of
// which it gets no event. names is listing.linked.
func (inv *Inventory) pollLocked(d *dir, names int) bool {
	const maxNames = 5_000 // in all such directories
	if inv.polled -= d.polled; inv.polled+names > maxNames {
		names = 0
	}
	d.polled, inv.polled = names, inv.polled+names
	return names > 0
}

// read marks a directory, and then looks at its entries. One that is gone is empty: its parent reports that.
func (inv *Inventory) read(d *dir, rules *rules) (l listing, _ error) {
	fd, err := osfile.OpenDeep(unix.AT_FDCWD, inv.cfg.Root+d.path, unix.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW|unix.O_NOATIME, 0)
	if err != nil {
		l.isMarked = true
		return l, unlessGone(d.path, err)
	}
	opened := os.NewFile(uintptr(fd), d.path)
	defer opened.Close()
	l.isMarked = inv.mark(d, fd)

	names, err := opened.Readdirnames(-1)
	isIdentity, isShared := identityIn(d.path), IsShared(d.path)
	l.isCheckpoint = !isShared && slices.Contains(names, checkpointMark)
	recent := time.Now().Add(-coarsest).UnixNano()
	for _, name := range names {
		at := path.Join(d.path, name)
		if isIdentity(at, name) || rules.foreign.Has(at) {
			continue
		}
		var st unix.Stat_t
		if err := unix.Fstatat(fd, name, &st, unix.AT_SYMLINK_NOFOLLOW|unix.AT_NO_AUTOMOUNT); err != nil {
			if err := unlessGone(at, err); err != nil {
				return l, err
			}
			continue
		}
		if st.Mode&unix.S_IFMT == unix.S_IFSOCK {
			continue
		}
		version := versionOf(name, &st, recent)
		if st.Mode&unix.S_IFMT == unix.S_IFDIR {
			put(&l.dirs, at, st)
			if _, isPackages := rules.packages.At(at); isPackages && !isUsual(&st) && !IsShared(at) {
				put(&l.adjusted, at, true)
			}
			l.version += version
			continue
		}
		f, isListed := rules.packages.At(at)
		isShipped := IsShipped(rules.packages, inv.cfg.Root, at, &st)
		switch {
		case isShipped && !isListed:
			put(&l.shipped, at, true)
		case isListed && !isShipped:
			put(&l.modified, at, true)
		case isListed:
			l.noteAdjusted(inv.cfg.Root, at, f, &st)
		}
		if isShipped && !f.Conffile {
			continue
		}
		l.version += version
		one := file{version: version}
		if !isShipped {
			one.tally = tallyOf(at, &st, rules.packages)
			l.own.add(one.tally)
			if st.Nlink > 1 {
				l.linked = len(names)
			}
		}
		if isShared {
			put(&l.files, at, one)
		}
	}
	return l, unlessGone(d.path, err)
}

func put[V any](into *map[string]V, key string, value V) {
	if *into == nil {
		*into = map[string]V{}
	}
	(*into)[key] = value
}

func unlessGone(at string, err error) error {
	if err == nil || errors.Is(err, fs.ErrNotExist) || errors.Is(err, unix.ENOTDIR) || errors.Is(err, unix.ELOOP) {
		return nil
	}
	return errs.New(errs.Failed, "list the host's files: %s: %w", at, err).WithNext("repair that, or let it stay: `drover decide HOST --stay PATH`")
}

// versionOf returns a number that differs after any change of an entry. The content of a directory does not count.
func versionOf(name string, st *unix.Stat_t, recent int64) uint64 {
	changed := st.Ctim.Nano()
	if st.Mode&unix.S_IFMT == unix.S_IFDIR {
		return hashOf(name, st.Dev, st.Ino, uint64(st.Mode), uint64(st.Uid), uint64(st.Gid))
	}
	if changed > recent {
		changed = recent
	}
	return hashOf(name, st.Ino, uint64(st.Size), uint64(changed)) //nolint:gosec // only hashed
}

func hashOf(name string, numbers ...uint64) uint64 {
	b := append(make([]byte, 0, 256), name...)
	for _, n := range numbers {
		b = binary.LittleEndian.AppendUint64(b, n)
	}
	return xxhash.Sum64(b)
}

// takeLocked puts a listing into the tree.
func (inv *Inventory) takeLocked(d *dir, l listing, rules *rules) {
	if delete(inv.checkpoints, d); l.isCheckpoint {
		inv.checkpoints[d] = true
	}
	isChanged := l.version != d.version || l.own.sum != d.own.sum
	if isChanged {
		inv.generation++
		d.noteChange(inv.generation)
	}
	for at, f := range l.files {
		f.changed = inv.generation
		if was, has := d.files[at]; has && was.version == f.version && was.sum == f.sum {
			f.changed = was.changed
		}
		l.files[at] = f
	}
	d.version, d.own, d.files, d.shipped, d.modified, d.adjusted = l.version, l.own, l.files, l.shipped, l.modified, l.adjusted

	for at, below := range d.dirs {
		if st, has := l.dirs[at]; !has || below.id != (inode{st.Dev, st.Ino}) {
			inv.forgetLocked(below)
			delete(d.dirs, at)
		}
	}
	for at, st := range l.dirs {
		below := d.dirs[at]
		if below == nil {
			below = &dir{path: at, parent: d, id: inode{st.Dev, st.Ino}, changed: inv.generation}
			put(&d.dirs, at, below)
			below.markStale()
		}
		var self tally
		if _, isPackages := rules.packages.At(at); !isPackages && !(rules.packages.IsEmpty() && IsPackageArea(at)) {
			self = tallyOf(at, &st, rules.packages)
		}
		if self.sum != below.self.sum || st.Uid != below.uid {
			inv.generation++
			below.noteChange(inv.generation)
		}
		below.self, below.uid = self, st.Uid
	}
}

// forgetLocked drops the handles of a directory that has left the tree, and of all below it.
func (inv *Inventory) forgetLocked(d *dir) {
	inv.setHandleLocked(d, "")
	inv.pollLocked(d, 0)
	delete(inv.checkpoints, d)
	for _, below := range d.dirs {
		inv.forgetLocked(below)
	}
}

func (inv *Inventory) setHandleLocked(d *dir, h handle) {
	if d.handle == h {
		return
	}
	if rest := slices.DeleteFunc(inv.byHandle[d.handle], func(other *dir) bool { return other == d }); len(rest) > 0 {
		inv.byHandle[d.handle] = rest
	} else {
		delete(inv.byHandle, d.handle)
	}
	if d.handle = h; h != "" {
		inv.byHandle[h] = append(inv.byHandle[h], d)
	}
}
