package prepare

import (
	"cmp"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"

	"golang.org/x/sys/unix"

	workerapi "drover/worker/api"
	"drover/worker/files/inventory"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
	"drover/worker/host/packages"
)

// finder sorts the paths that a workload uses into packages and files to copy.
type finder struct {
	workerapi.Needs
	database packages.Database
	owners   packages.Files
	data     []string // volumes and written files, which are never copied

	packages map[string]string // a file of each package that is needed
	programs []string          // those that were added
	appDirs  []string          // working directories that hold a program
}

// reach says where a file that belongs to no package is copied from.
type reach int

const (
	anywhere      reach = iota
	outsideSystem       // not from /etc and /var, which have configuration and data
	inApplication       // only from an application's directory
)

func below(path string, dirs ...string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return mounts.Below(dir, path) })
}

func isDrovers(path string) bool {
	return filepath.Base(path) == "drover" || below(path, "/var/lib/drover")
}

var applicationDirs = sync.OnceValue(func() *regexp.Regexp {
	return regexp.MustCompile(`^(/opt|/srv|/var/www|/home/[^/]+|/usr/local/(lib/python[0-9.]+/dist-packages|lib/node_modules|lib|libexec|share|s?bin|etc)|/usr/local)/[^./][^/]*`)
})

// applicationOf returns the directory of the application that a path belongs to, or "".
func (f *finder) applicationOf(path string) string {
	dir := applicationDirs().FindString(path)
	if i := slices.IndexFunc(f.appDirs, func(dir string) bool { return below(path, dir) }); dir == "" && i >= 0 {
		return f.appDirs[i]
	}
	return dir
}

// addCommand adds a program, the files among its arguments, and its working directory.
func (f *finder) addCommand(c Command) {
	arguments := outsideSystem
	if c.observed {
		arguments = inApplication
	}
	for i, word := range c.Words {
		if _, value, is := strings.Cut(word, "="); is && !filepath.IsAbs(word) {
			word = value
		}
		if i == 0 {
			word = findProgram(word, systemPath)
		}
		if !filepath.IsAbs(word) {
			word = filepath.Join(cmp.Or(c.Dir, "/"), word)
		}
		if info, err := os.Stat(word); err != nil || !info.Mode().IsRegular() {
			continue
		}
		if !c.observed && c.Dir != "" && below(word, c.Dir) && !volumes.IsSystem(c.Dir) && !below(c.Dir, "/var") {
			f.appDirs = appendNew(f.appDirs, mounts.Resolve(c.Dir))
		}
		if i == 0 {
			f.addProgram(word)
		} else {
			f.add(word, arguments)
		}
	}
	if !volumes.IsSystem(c.Dir) {
		f.add(c.Dir, inApplication)
	}
}

// addProgram adds a program, and the interpreter of a script that belongs to no package.
func (f *finder) addProgram(path string) {
	if path = f.add(path, anywhere); path == "" || slices.Contains(f.programs, path) {
		return
	}
	f.programs = append(f.programs, path)
	if f.ownerOf(path) != "" {
		return
	}
	file, err := os.OpenFile(path, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return
	}
	defer file.Close()
	head := make([]byte, 256)
	n, _ := file.Read(head) // what cannot be read names no interpreter
	line, _, _ := strings.Cut(string(head[:n]), "\n")
	if line, isScript := strings.CutPrefix(line, "#!"); isScript {
		for word := range strings.FieldsSeq(line) { // also the argument of env
			f.addProgram(findProgram(word, systemPath))
		}
	}
}

// add adds a path and the links on the way to it. It returns the path without links, or "" if there is no such file.
func (f *finder) add(path string, r reach) string {
	if _, err := os.Stat(path); err != nil || !filepath.IsAbs(path) {
		return ""
	}
	const maxLinks = 40
	at, rest := "/", strings.Split(path, "/")
	for links := 0; len(rest) > 0 && links < maxLinks; {
		next := filepath.Join(at, rest[0])
		to, err := os.Readlink(next)
		if rest = rest[1:]; err != nil {
			at = next
			continue
		}
		if !below(to, "/etc/alternatives") && packages.Merged(next+"/") == next+"/" { // else a package's script or the system has made it
			f.addResolved(next, r)
		}
		if links, rest = links+1, append(strings.Split(to, "/"), rest...); filepath.IsAbs(to) {
			at = "/"
		}
	}
	f.addResolved(at, r)
	return at
}

// addResolved adds a path that has no link above it.
func (f *finder) addResolved(path string, r reach) {
	info, err := os.Lstat(path)
	if err != nil || info.Mode().Type()&^(fs.ModeDir|fs.ModeSymlink) != 0 || isDrovers(path) {
		return
	}
	application := f.applicationOf(path)
	switch name := f.ownerOf(path); {
	case path == localeArchive: // each host generates its own
	case info.IsDir() && (r != inApplication || name != ""): // an open directory has data, and many packages share one
	case name != "":
		if f.packages[name] == "" || below(f.packages[name], "/etc") {
			f.packages[name] = path
		}
	case below(path, f.data...) || below(path, "/var/log") || inventory.ClassOf(path) == inventory.Identity:
	case f.owners.IsEmpty() && below(path, "/usr") && !below(path, "/usr/local"):
		f.Packages = appendNew(f.Packages, workerapi.NeededPackage{For: path})
	case application != "" && f.ownerOf(application) == "":
		f.addFile(application, path)
	case r == anywhere || application != "" || r == outsideSystem && !below(path, "/etc", "/var"):
		f.addFile(path, path)
	}
}

func (f *finder) addFile(top, used string) {
	i := slices.IndexFunc(f.Files, func(file workerapi.NeededFile) bool { return file.Path == top })
	if i < 0 {
		i, f.Files = len(f.Files), append(f.Files, workerapi.NeededFile{Path: top})
	}
	f.Files[i].Uses = appendNew(f.Files[i].Uses, used)
}

// leaveOutData notes in each directory the volumes and written files that it has.
func (f *finder) leaveOutData() {
	for i, file := range f.Files {
		f.Files[i].Except = slices.DeleteFunc(slices.Clone(f.data), func(path string) bool { return !below(filepath.Dir(path), file.Path) })
	}
}
