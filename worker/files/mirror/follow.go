package mirror

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"os"
	"path"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/linux/filelock"
	"drover/internal/linux/osfile"
	"drover/worker/files/mirror/cachewatch"
	"drover/worker/host/mounts"
)

// follower uses kernel events to tell which names of a large volume a pass must examine. A scan finds a change by its
// ctime, and the kernel reports each inode whose ctime it sets. So the follower finds what a scan would, however the
// change was made.
type follower struct {
	top    *os.File // kept open, so that its inode number and mount id are not reused
	id     inode
	mount  uint64
	stamps *cachewatch.Stamps
	watch  dirWatch
	// current is true if the previous pass succeeded and listed in pending every path that must be examined again even
	// without an event.
	current bool
	pending []string
	recent  map[uint64]time.Time // inodes that were reported, and when: the report may precede the change
	large   map[uint64]bool      // inodes of the files that listen needs to see
}

// errMounted says that a volume is more than one mount of one file system.
var errMounted = errors.New("it is a mount point or a subvolume")

// newFollower begins to collect events for a volume.
func newFollower(what Volume) (*follower, error) {
	fd, err := unix.Openat(int(what.Dir.Fd()), ".", unix.O_PATH|unix.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	f := &follower{top: os.NewFile(uintptr(fd), what.Dir.Name()), recent: map[uint64]time.Time{}, large: map[uint64]bool{}}
	var e entry
	if f.mount, err = statAt(fd, "", &e); err == nil {
		f.id = e.id()
		err = f.check(what)
	}
	if err == nil {
		f.stamps, err = cachewatch.OpenStamps(what.Dir)
	}
	if err != nil {
		f.top.Close()
		return nil, err
	}
	return f, nil
}

// close stops collecting events. f may be nil.
func (f *follower) close() {
	if f != nil {
		f.stamps.Close()
		f.watch.close()
		f.top.Close()
	}
}

// check fails if the volume's directory was replaced or something is mounted in it. No event reports these changes.
func (f *follower) check(what Volume) error {
	var e entry
	mount, err1 := statAt(int(what.Dir.Fd()), "", &e)
	dir, err2 := os.Readlink(osfile.FDPath(int(what.Dir.Fd())))
	table, err3 := mounts.Own()
	if err := errors.Join(err1, err2, err3); err != nil {
		return err
	}
	at, ok := table.At(dir)
	if !ok || uint64(at.ID) != mount || mount != f.mount || e.id() != f.id {
		return errors.New("the directory was replaced, or is not among the worker's mounts")
	}
	for _, m := range table.Under(dir) {
		if name, _ := filepath.Rel(dir, m.Mountpoint); name != "." && !skipped(what, name) {
			return fmt.Errorf("%s: %w", name, errMounted)
		}
	}
	return nil
}

// skipped reports whether a name, or a directory that it is in, is not carried.
func skipped(what Volume, name string) bool {
	return name != "." && (what.Skip(name) || skipped(what, path.Dir(name)))
}

// following reports whether events tell what has changed in the volume.
func (v *volume) following() bool { return v.follower != nil && !v.scanned }

// survey returns the entries that may differ from the copy, with the directories that lead to them, and the names of
// the copy that are gone.
func (v *volume) survey(ctx context.Context, what Volume) (all []entry, gone []string, err error) {
	if what.Unchanged != nil {
		return v.scanChanged(ctx, what)
	}
	if v.opts.When == Running && v.follower == nil && !v.scanned && v.key == nil && !what.Watched && !what.Picked && !v.always {
		begun := time.Now()
		if all, err = scanUpTo(ctx, what.Dir, what.Skip, v.source.least.entries); !errors.Is(err, errMany) {
			return all, v.missing(all), err
		}
		if v.follower, err = newFollower(what); err != nil {
			v.scanned, v.out.scanned = true, err
		}
		v.out.listening += time.Since(begun)
	}
	if v.following() {
		if all, gone, err = v.walk(ctx, what); err == nil || ctx.Err() != nil {
			return all, gone, err
		}
		v.scanned, v.out.scanned = true, err
	}
	if v.opts.When == Running {
		v.follower.close()
		v.follower = nil
	}
	all, err = scan(ctx, what.Dir, what.Skip)
	return all, v.missing(all), err
}

// missing returns the names of the copy that a scan has not found.
func (v *volume) missing(all []entry) (gone []string) {
	there := make(map[string]bool, len(all))
	for i := range all {
		there[all[i].path] = true
	}
	for name := range v.names {
		if !there[name] {
			gone = append(gone, name)
		}
	}
	return gone
}

// suspects are the paths that may have changed, and that a walk must therefore examine.
type suspects struct {
	in      map[string]map[string]bool // by their directory, which is a suspect too
	stamped map[uint64]bool            // inodes that were reported since the walk before
}

func (s suspects) add(name string) {
	for name != "." {
		dir := path.Dir(name)
		if s.in[dir] != nil {
			s.in[dir][name] = true
			return
		}
		s.in[dir], name = map[string]bool{name: true}, dir
	}
}

// suspects consumes the pending events and returns the paths that may have changed. complete is false if other paths
// may have changed too, for example because events were lost.
func (v *volume) suspects() (s suspects, complete bool) {
	f := v.follower
	s.in = map[string]map[string]bool{}
	s.stamped, complete = f.stamps.Take()
	if !complete {
		s.stamped = map[uint64]bool{}
	}
	allNames := f.watch.take(func(dir uint64, name string) {
		s.stamped[dir] = true
		for _, n := range v.dirs[inode{f.id.device, dir}] {
			s.add(path.Join(n.names[0], name))
		}
	})
	for _, name := range f.pending {
		s.add(name)
	}
	now := time.Now()
	maps.DeleteFunc(f.recent, func(number uint64, at time.Time) bool {
		return !v.suspect(s, number) || now.Sub(at) > settledAfter
	})
	for number := range s.stamped {
		if v.suspect(s, number) {
			f.recent[number] = now
		}
	}
	for number := range v.opts.Writers.files {
		v.suspect(s, number)
	}
	if v.opts.When == Running && !v.events.failed {
		for number := range f.large {
			v.suspect(s, number)
		}
		clear(f.large)
	}
	complete, f.current = complete && allNames && f.current, false
	return s, complete
}

// suspect adds all names that an inode has in the copy, and reports whether it has any.
func (v *volume) suspect(s suspects, number uint64) bool {
	id := inode{v.follower.id.device, number}
	for _, n := range v.dirs[id] {
		s.add(n.names[0])
	}
	if n := v.nodes[id]; n != nil {
		for _, name := range n.names {
			s.add(name)
		}
		return true
	}
	return len(v.dirs[id]) > 0
}

// followUp notes which of a pass's entries the next one must look at even without an event.
func (v *volume) followUp(all []entry) {
	f := v.follower
	f.pending, f.current = nil, true
	for i := range all {
		e := &all[i]
		if !e.after && !v.settled(e) {
			f.pending = append(f.pending, e.path)
		}
		if e.kind() == unix.S_IFREG && e.stat.Size >= v.source.least.file && !v.events.failed {
			f.large[e.stat.Ino] = true
		}
	}
	if v.opts.When == Running {
		f.watch.retain(func(number uint64) bool { return len(v.dirs[inode{f.id.device, number}]) > 0 })
	}
}

// settled reports whether the copy has an entry as it is, and a further change would give it another ctime.
func (v *volume) settled(e *entry) bool {
	n := v.names[e.path]
	return n != nil && n.statKey == e.statKey() && !n.young && !n.written && (n.kind == unix.S_IFDIR || n == v.nodes[e.id()])
}

// statAfterWrites waits for a write in progress, and then stats the file. A write sets the ctime when it begins, and no
// further event reports the size that the file has when it ends.
func statAfterWrites(f filelock.File, st *unix.Stat_t) error {
	fd := int(f.Fd())
	offset := st.Size
	if f.Shared {
		offset = beyondAll
	}
	_, _ = unix.Seek(fd, offset, unix.SEEK_DATA)    // takes the file's lock on ext4 and btrfs
	_, _ = unix.Pread(fd, make([]byte, 1), st.Size) // takes the file's lock on XFS
	return unix.Fstat(fd, st)
}
