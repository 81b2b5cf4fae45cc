package inventory

import (
	"slices"

	"golang.org/x/sys/unix"

	"drover/worker/host/packages"
)

// tally sums up local files.
type tally struct {
	names    int // directories too
	files    int
	edited   int // files that no package's script seems to have written
	bytes    int64
	modified int64 // the latest mtime of a file, in nanoseconds
	touched  int64 // the latest ctime of a file
	owners   []uint32
	// shape is equal for files with the same paths, sizes and modes. sum also covers their times and owners.
	shape, sum uint64
}

// maxOwners bounds the users that a tally lists. Services have few, and the lowest numbers.
const maxOwners = 16

func tallyOf(at string, st *unix.Stat_t, packages packages.Files) tally {
	t := tally{names: 1}
	if st.Uid != 0 {
		t.owners = []uint32{st.Uid}
	}
	if st.Mode&unix.S_IFMT == unix.S_IFDIR {
		t.sum = hashOf(at, uint64(st.Mode), uint64(st.Uid), uint64(st.Gid))
		return t
	}
	t.files, t.bytes, t.modified, t.touched = 1, min(st.Size, st.Blocks*512), st.Mtim.Nano(), st.Ctim.Nano()
	t.shape = hashOf(at, uint64(st.Mode), uint64(st.Size))                          //nolint:gosec // only hashed
	t.sum = hashOf("", t.shape, uint64(st.Uid), uint64(st.Gid), uint64(t.modified)) //nolint:gosec // likewise
	if !packages.WasInstalling(t.modified) {
		t.edited = 1
	}
	return t
}

func (t *tally) add(other tally) {
	t.names += other.names
	t.files += other.files
	t.edited += other.edited
	t.bytes += other.bytes
	t.shape += other.shape
	t.sum += other.sum
	t.modified = max(t.modified, other.modified)
	t.touched = max(t.touched, other.touched)
	for _, uid := range other.owners {
		if i, has := slices.BinarySearch(t.owners, uid); !has && i < maxOwners {
			t.owners = slices.Insert(slices.Clone(t.owners[:min(len(t.owners), maxOwners-1)]), i, uid)
		}
	}
}

// remove takes a file out. Its times and its owner stay.
func (t *tally) remove(other tally) {
	t.names -= other.names
	t.files -= other.files
	t.edited -= other.edited
	t.bytes -= other.bytes
	t.shape -= other.shape
	t.sum -= other.sum
}

// whole returns the tally of d and all below it.
func (d *dir) whole() tally {
	if d.total == nil {
		total := d.self
		total.add(d.own)
		for _, below := range d.dirs {
			total.add(below.whole())
		}
		d.total = &total
	}
	return *d.total
}
