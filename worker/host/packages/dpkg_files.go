package packages

import (
	"crypto/md5" //nolint:gosec // dpkg's records have these sums
	"encoding/hex"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Files has the files, links and directories of all packages.
type Files struct {
	root      string
	byPath    map[string]File
	conffiles []string
	// unpacked has the times at which packages were unpacked, in order.
	unpacked []int64
	// ended is when dpkg last recorded anything.
	ended int64
}

// File is a path that a package has installed.
type File struct {
	*Owner
	Conffile bool
}

// Owner is the package of a File. A directory may have several, and gets any of them.
type Owner struct {
	Package string

	conffiles map[string]string
	sums      string // the path of its list of MD5 sums
	list      unix.Stat_t
}

// Files reads the lists of all packages' files.
func (d Database) Files() Files {
	all := Files{root: d.root, byPath: map[string]File{}}
	lists, _ := filepath.Glob(d.root + adminDir + "/info/*.list")
	for _, list := range lists {
		base := strings.TrimSuffix(list, ".list")
		name, _, _ := strings.Cut(filepath.Base(base), ":")
		p, has := d.Packages[name]
		owner := &Owner{Package: name, conffiles: p.Conffiles, sums: base + ".md5sums"}
		text, err := os.ReadFile(list)
		if !has || err != nil || unix.Stat(list, &owner.list) != nil { // it may just have been removed
			continue
		}
		all.unpacked = append(all.unpacked, owner.list.Mtim.Nano())
		for path := range strings.SplitSeq(strings.TrimSpace(string(text)), "\n") {
			_, isConffile := p.Conffiles[path]
			if isConffile {
				all.conffiles = append(all.conffiles, path)
			}
			all.byPath[path] = File{owner, isConffile}
			all.byPath[Merged(path)] = File{owner, isConffile}
		}
	}
	if info, err := os.Stat(d.root + adminDir + "/status"); err == nil {
		all.ended = info.ModTime().UnixNano()
	}
	slices.Sort(all.unpacked)
	all.addDiversions()
	return all
}

// addDiversions gives each diverted file the owner of its original path.
func (all Files) addDiversions() {
	text, _ := os.ReadFile(all.root + adminDir + "/diversions") // most hosts have one
	for lines := range slices.Chunk(strings.Split(string(text), "\n"), 3) {
		if f, has := all.byPath[lines[0]]; has && len(lines) == 3 {
			all.byPath[Merged(lines[1])] = File{Owner: f.Owner}
		}
	}
}

// Merged returns the path that a file of /bin, /sbin or /lib really has.
func Merged(path string) string {
	top, _, isBelow := strings.Cut(strings.TrimPrefix(path, "/"), "/")
	if isBelow && slices.Contains([]string{"bin", "sbin", "lib", "lib32", "lib64"}, top) {
		return "/usr" + path
	}
	return path
}

// IsEmpty reports whether the host has no packages of dpkg.
func (all Files) IsEmpty() bool { return len(all.byPath) == 0 }

// At returns what a package has installed at a path.
func (all Files) At(path string) (File, bool) {
	f, has := all.byPath[path]
	return f, has
}

// installTakes is how long after unpacking a package its scripts are taken to run.
const installTakes = 10 * time.Minute

// WasInstalling reports whether dpkg was at work at a time, in nanoseconds since 1970. A file that was last written then
// is probably one that a package's script has generated.
func (all Files) WasInstalling(at int64) bool {
	i, _ := slices.BinarySearch(all.unpacked, at+1)
	return i > 0 && at <= all.ended && at-all.unpacked[i-1] < int64(installTakes)
}

// IsShipped reports whether the file at a path, whose status is st, is as its package has installed it. It reads only
// configuration files, and others that were touched after their installation.
func (all Files) IsShipped(path string, st *unix.Stat_t) bool {
	f, has := all.byPath[path]
	if !has {
		return false
	}
	isRegular := st.Mode&unix.S_IFMT == unix.S_IFREG
	if f.Conffile {
		return isRegular && all.md5Of(path) == f.conffiles[path]
	}
	isWritten := st.Mtim.Nano() > f.list.Mtim.Nano()
	isTouched := st.Ctim.Nano() > f.list.Ctim.Nano()+int64(installTakes)
	if !isWritten && !isTouched {
		return true
	}
	sum := f.RecordedSum(path)
	switch {
	case sum == "":
		return !isWritten
	case !isRegular:
		return false
	}
	return all.md5Of(path) == sum
}

// IsTouched reports whether the inode of one of the package's files has changed since it was unpacked.
func (o *Owner) IsTouched(st *unix.Stat_t) bool { return st.Ctim.Nano() > o.list.Ctim.Nano() }

// RecordedSum returns the MD5 sum of one of the package's files, or "" for a link or a diverted file.
func (o *Owner) RecordedSum(path string) string {
	text, _ := os.ReadFile(o.sums) // a package need not have one
	for line := range strings.Lines(string(text)) {
		sum, name, _ := strings.Cut(strings.TrimSuffix(line, "\n"), "  ")
		if Merged("/"+name) == path {
			return sum
		}
	}
	return ""
}

// md5Of returns the sum of a file, or "" if it cannot be read.
func (all Files) md5Of(path string) string {
	f, err := os.OpenFile(all.root+path, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return ""
	}
	defer f.Close()
	sum := md5.New() //nolint:gosec // as above
	if _, err := io.Copy(sum, f); err != nil {
		return ""
	}
	return hex.EncodeToString(sum.Sum(nil))
}

// Conffiles returns the paths of all packages' configuration files.
func (all Files) Conffiles() []string { return all.conffiles }
