package files

import (
	"cmp"
	"context"
	"os"
	"path/filepath"
	"slices"

	"drover/worker/files/mirror"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
	"drover/worker/keeper"
)

// Numbers of a tree's directories. Its volumes have their indexes in its spec.
const (
	Output     = -1
	firstTmpfs = -2 // further ones count down from it
	Root       = 1_000_000
	Layer      = Root + 1 // a container's writable layer
	Log        = Root + 2 // the directory of its log
	// Programs and Image are parts of a checkpoint or restore point that are no directories of the tree.
	Programs = Root + 3
	Image    = Root + 4
	// Tmp and VarTmp are the directories of driver.PrivateDirs.
	Tmp    = Root + 5
	VarTmp = Root + 6
	// Local is the host's "/", as far as it has local files that go with the tree (package worker/files/local).
	Local = Root + 7
	// HostShm and HostTmp are the host's /dev/shm and /tmp, as far as they have files of the tree (worker/driver/shm).
	HostShm = Root + 20
	HostTmp = Root + 21
	// FirstOfPod is a pod's /dev/shm. Its emptyDirs follow.
	FirstOfPod = Root + 100
	// FirstCopyOfPod is the first of a pod's copied PersistentVolumes.
	FirstCopyOfPod = Root + 100_000
)

// Dir is a directory whose files belong to a workload.
type Dir struct {
	Number int
	Inside string // where the tree sees it
	Host   string // where this host has it
	About  string // see mirror.Volume
	// Skip selects the paths that are not the workload's. It may be nil.
	Skip   func(path string) bool
	Picked bool // see mirror.Volume
	// Unchanged and Touched are those of mirror.Volume, and may be nil.
	Unchanged func(dir string) bool
	Touched   func(path string)
	// Opener opens the directory. If Opener is nil, Host is opened.
	Opener func() (*os.File, error)
	// Volume is nil unless the directory is one of the spec's volumes.
	Volume *volumes.Volume

	inner []string // the paths of other volumes in it, which are copied separately
	again bool     // an earlier volume is the same directory
}

// List has all directories that go with a workload, in moves, checkpoints and restore points alike. It omits the tree's
// tmpfs mounts, which come and go: a Sender lists them itself.
type List []Dir

// OutputDir returns the directory of a tree's stdout and stderr.
func OutputDir(host string) Dir {
	return Dir{Number: Output, Inside: keeper.OutputInside, Host: host}
}

// RootDir returns a tree's root file system.
func RootDir(host string) Dir {
	return Dir{Number: Root, Inside: "/", Host: host, About: mirror.Root}
}

// Volumes lists the directories of those volumes that are not shared.
func Volumes(of []volumes.Volume) (all List) {
	for i, v := range of {
		if !v.Shared {
			d := OfVolume(i, v)
			d.inner, d.again = within(of, i)
			all = append(all, d)
		}
	}
	return all
}

// OfVolume returns the directory that has a volume's files.
func OfVolume(number int, v volumes.Volume) Dir {
	d := Dir{Number: number, Inside: v.Inside, Host: v.Host, Skip: volumes.Own, Opener: v.OpenDir, Volume: &v}
	if v.File {
		d.About, d.Skip = mirror.Part, func(name string) bool { return name != "." && !v.Has(name) }
	}
	return d
}

// Find returns the directory with that number.
func (l List) Find(number int) (Dir, bool) {
	if i := slices.IndexFunc(l, func(d Dir) bool { return d.Number == number }); i >= 0 {
		return l[i], true
	}
	return Dir{}, false
}

// Distinct returns the list without volumes that are the same directory as an earlier one.
func (l List) Distinct() List {
	return slices.DeleteFunc(slices.Clone(l), func(d Dir) bool { return d.again })
}

// In changes the list to skip the files of common volumes that other members of the set send, and returns it. c may be
// nil.
func (l List) In(c *volumes.Common) List {
	for i, d := range l {
		if d.Volume != nil && c.Shares(d.Host) {
			l[i].inner, l[i].again = slices.Concat(d.inner, c.Inside(d.Host)), d.again || c.SentByOther(d.Host)
		}
	}
	return l
}

// Open opens each distinct directory for reading. The caller closes them, even after an error.
func (l List) Open() (all []mirror.Volume, err error) {
	for _, d := range l.Distinct() {
		v, err := d.Open()
		if err != nil {
			return all, err
		}
		all = append(all, v)
	}
	return all, nil
}

// Open opens the directory for reading, without the volumes in it.
func (d Dir) Open() (mirror.Volume, error) {
	v, err := d.OpenCopy()
	if skip := v.Skip; len(d.inner) > 0 {
		v.Skip = func(path string) bool { return skip(path) || slices.Contains(d.inner, path) }
	}
	return v, err
}

// OpenCopy opens the directory for receiving files.
func (d Dir) OpenCopy() (v mirror.Volume, err error) {
	v = mirror.Volume{Number: d.Number, Skip: d.Skip, Picked: d.Picked, Unchanged: d.Unchanged, Touched: d.Touched, About: d.About}
	if v.Skip == nil {
		v.Skip = Nothing
	}
	if d.Opener != nil {
		v.Dir, err = d.Opener()
	} else {
		v.Dir, err = os.Open(d.Host)
	}
	return v, err
}

// Sync flushes the output and the volumes to disk. A root file system needs no flush of its own, because it is on the
// same disk as the output.
func (l List) Sync(ctx context.Context) error {
	for _, d := range l {
		if err := ctx.Err(); err != nil || d.Number >= Root {
			return err
		}
		if err := cmp.Or(d.Volume, &volumes.Volume{Host: d.Host}).Sync(); err != nil {
			return err
		}
	}
	return nil
}

// SyncShared flushes the volumes that are shared, so that every host sees what was written to them.
func SyncShared(all []volumes.Volume) error {
	for _, v := range all {
		if v.Shared {
			if err := v.Sync(); err != nil {
				return err
			}
		}
	}
	return nil
}

// Nothing is the mirror.Volume.Skip that skips no path.
func Nothing(string) bool { return false }

// CloseAll closes the directories.
func CloseAll(all []mirror.Volume) {
	for _, v := range all {
		v.Dir.Close()
	}
}

// within returns the paths of other volumes nested in volume i, which are copied separately. again is true if an
// earlier volume is the same directory.
func within(all []volumes.Volume, i int) (inner []string, again bool) {
	at := mounts.Resolve(all[i].Host)
	for j, other := range all {
		switch dir := mounts.Resolve(other.Host); {
		case j == i || other.Shared:
		case dir == at:
			again = again || j < i
		case mounts.Below(at, dir):
			path, err := filepath.Rel(at, dir)
			if err == nil {
				inner = append(inner, path)
			}
		}
	}
	return inner, again
}
