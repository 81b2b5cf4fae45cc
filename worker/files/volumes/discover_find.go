package volumes

import (
	"context"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"drover/internal/model/workload"
	"drover/worker/host/mounts"
)

// SearchedTree describes what a tree uses outside its volumes. Paths are absolute and have no symbolic links.
type SearchedTree struct {
	Names    []string // of the workload and its unit
	Programs []string
	Users    []int
	Writes   []string // files that are open for writing
	Filled   []string // the files in Writes that are not empty
	Sockets  []string // paths of the Unix sockets that it has bound
	Cwds     []string // working directories
	Args     []string // paths on its command lines
	Changed  []string // directories in which it was seen to change files
	UnitDirs []string // StateDirectory= and the like
	Volumes  []string // where it sees its volumes, Kept among them
	Kept     []string // discovered for an earlier move
	Pids     []int    // of its processes, if they are the host's
	PidFile  string   // that its unit names
}

// SearchedHost is where a tree runs.
type SearchedHost struct {
	Root string // prefix of every path; "" except in tests
	// Owner returns a file's uid, or -1 if it is missing. nil asks the kernel.
	Owner func(file string) int
	// Local reports whether the tree sees the host's directory at that path, and no other host does.
	Local func(dir string) bool
	// Wrote reports whether a process is old enough to have written a file at that time.
	Wrote func(pid int, at time.Time) bool
	// Obstacles says for each directory what keeps it on the host, as "process 7 (cron) uses it too"; "" if nothing does.
	Obstacles func(ctx context.Context, dirs []string) ([]string, error)
}

// FoundDir is a directory, and why it is taken or not.
type FoundDir struct {
	Path string
	Why  string
}

// Discovery is what a search has found.
type Discovery struct {
	Taken []FoundDir
	// Blocked are directories that the tree cannot do without, and that cannot leave the host.
	Blocked []FoundDir
}

// search is one run of Discover.
type search struct {
	SearchedTree
	SearchedHost
	Discovery
}

// Discover returns the directories that belong to the tree. A tree that keeps no files outside its volumes has none.
func Discover(ctx context.Context, t SearchedTree, h SearchedHost) (Discovery, error) {
	s := &search{SearchedTree: t, SearchedHost: h}
	s.addState()
	lasts := func(dir string) bool { return !mounts.Below("/run", dir) && s.isDir(dir) }
	if slices.ContainsFunc(slices.Concat(DiscoveredPaths(s.Taken), s.Kept), lasts) {
		s.addSurroundings()
	}
	if err := s.dropObstructed(ctx); err != nil {
		return Discovery{}, err
	}
	if err := s.addSingleFiles(ctx); err != nil {
		return Discovery{}, err
	}
	slices.SortFunc(s.Taken, func(a, b FoundDir) int { return strings.Compare(a.Path, b.Path) })
	return s.Discovery, nil
}

// dropObstructed gives up the directories that others use too. A copy will do for those, unless the tree is writing there
// or they are in /run, which has no local files.
func (s *search) dropObstructed(ctx context.Context) error {
	if len(s.Taken) == 0 {
		return nil
	}
	obstacles, err := s.Obstacles(ctx, DiscoveredPaths(s.Taken))
	if err != nil {
		return err
	}
	var free []FoundDir
	for i, d := range s.Taken {
		isWritten := slices.ContainsFunc(s.Filled, func(file string) bool { return mounts.Below(d.Path, file) })
		switch {
		case obstacles[i] == "":
			free = append(free, d)
		case isWritten, s.clusterOf(d.Path) != "", mounts.Below("/run", d.Path):
			s.Blocked = append(s.Blocked, FoundDir{d.Path, obstacles[i]})
		}
	}
	s.Taken = free
	return nil
}

// addState adds the directories in which the tree is seen to keep files.
func (s *search) addState() {
	for _, dir := range s.UnitDirs {
		if s.isOpen(dir) {
			s.add(dir, "its unit names it")
		}
	}
	for _, file := range s.Writes {
		s.addAround(path.Dir(file), "it writes "+file)
	}
	for _, cwd := range s.Cwds {
		dir := workload.ProgramDir(cwd)
		isState := path.Dir(dir) == "/var/lib" && isNamedAfter(dir, s.Programs) && !s.holdsCluster(cwd)
		if isState || s.isLinkedState(cwd) || s.clusterOf(cwd) == cwd && slices.Contains(s.Programs, "postgres") {
			s.addAround(cwd, "it works there")
		}
	}
	for _, name := range append(NamesOf(s.Programs), s.Names...) {
		for _, dir := range []string{path.Join("/var/lib", name), path.Join("/srv", name)} {
			if s.isFileOfUser(dir) && !s.holdsCluster(dir) && !slices.Contains(divided, dir) {
				s.addAround(dir, "its user owns it")
			}
		}
	}
	for _, dir := range s.Changed {
		if path.Base(dir) != "__pycache__" {
			s.addAround(dir, "it changes files in "+dir)
		}
	}
}

// isLinkedState reports whether /var/lib/NAME of one of the tree's programs is a link to dir.
func (s *search) isLinkedState(dir string) bool {
	return !s.holdsCluster(dir) && slices.ContainsFunc(NamesOf(s.Programs), func(name string) bool {
		link := path.Join("/var/lib", name)
		to, err := filepath.EvalSymlinks(s.Root + link)
		return err == nil && link != dir && to == s.Root+dir
	})
}

// conventional lists the parents in which a program's directories usually share one name.
var conventional = []string{"/var/lib", "/var/log", "/var/cache", "/var/spool", "/run", "/run/lock"}

// addSurroundings adds the related directories of a tree that has state, since it may have closed its files there.
func (s *search) addSurroundings() {
	for _, socket := range s.Sockets {
		if dir := workload.ProgramDir(path.Dir(socket)); dir != "" && s.isOwn(dir) {
			s.addAround(path.Dir(socket), "it listens at "+socket)
		}
	}
	for _, cwd := range s.Cwds {
		if !s.holdsCluster(cwd) {
			s.addOwned(cwd, "it works in "+cwd)
		}
	}
	for _, arg := range s.Args {
		if s.isDir(arg) {
			s.addOwned(arg, "its command names "+arg)
		} else if s.isFileOfUser(arg) {
			s.addAround(path.Dir(arg), "its command names "+arg)
		}
	}
	for _, d := range slices.Clone(s.Taken) {
		if !slices.Contains(conventional, path.Dir(d.Path)) {
			continue
		}
		for _, parent := range conventional {
			dir := path.Join(parent, path.Base(d.Path))
			hasPart := slices.ContainsFunc(s.Taken, func(part FoundDir) bool { return mounts.Below(dir, part.Path) })
			if hasPart || s.holdsCluster(dir) || s.holdsVolume(dir) || slices.Contains(divided, dir) {
				continue
			}
			if to, err := filepath.EvalSymlinks(s.Root + dir); err == nil && to != s.Root+dir {
				s.addAround(strings.TrimPrefix(to, s.Root), dir+" leads there")
			} else if s.isOpen(dir) {
				s.add(dir, "it goes with "+d.Path)
			}
		}
	}
}

// addOwned adds a directory in which the tree has no file open for writing, if its user owns it.
func (s *search) addOwned(dir, why string) {
	if s.isFileOfUser(dir) {
		s.addAround(dir, why)
	}
}

// addAround takes the directory used, with as much around it as evidently belongs to the tree.
func (s *search) addAround(used, why string) {
	if isGeneral(used) || !s.isOpen(used) {
		return
	}
	switch dir, cluster := workload.ProgramDir(used), s.clusterOf(used); {
	case cluster != "":
		s.add(cluster, "it is its cluster of PostgreSQL")
	case slices.Contains(divided, dir) && used != dir:
		part, _, _ := strings.Cut(strings.TrimPrefix(used, dir+"/"), "/")
		s.add(path.Join(dir, part), why)
	case dir != "" && s.isOwn(dir) && !s.holdsCluster(dir):
		s.add(dir, why)
	default:
		dir = s.outermost(used)
		for parent := path.Dir(dir); s.isFileOfUser(parent) && !isGeneral(parent) && !s.holdsCluster(parent); parent = path.Dir(dir) {
			dir = parent
		}
		s.add(dir, why)
	}
}

// outermost returns the outermost directory around dir that the tree works in or has on its command line, else dir.
func (s *search) outermost(dir string) string {
	for _, outer := range slices.Concat(s.Cwds, s.Args) {
		if !isGeneral(outer) && mounts.Below(outer, dir) {
			dir = outer
		}
	}
	return dir
}

// isOwn reports whether there is evidence that a whole directory belongs to this tree.
func (s *search) isOwn(dir string) bool {
	owner := s.ownerOf(dir)
	return isNamedAfter(dir, s.Programs) || isNamedAfter(dir, s.Names) || owner > 0 && slices.Contains(s.Users, owner) ||
		slices.Contains(s.Cwds, dir) || slices.Contains(s.Args, dir) || s.writesAll(dir)
}

// add takes a directory, replacing any taken ones inside it, if it can be a volume.
func (s *search) add(dir, why string) {
	hasRoom := len(s.Taken)+len(s.Kept) < workload.MostFound
	if hasRoom && workload.MayHoldData(dir) && !s.holdsVolume(dir) && s.Local(dir) && s.isDir(dir) {
		s.Taken = slices.DeleteFunc(s.Taken, func(d FoundDir) bool { return mounts.Below(dir, d.Path) })
		s.Taken = append(s.Taken, FoundDir{dir, why})
	}
}

// isOpen reports whether a path is a directory of this host about which nothing is decided yet.
func (s *search) isOpen(dir string) bool {
	return !within(s.Taken, dir) && !below(s.Volumes, dir) &&
		s.isDir(dir) && s.Local(dir)
}

func (s *search) holdsVolume(dir string) bool {
	return slices.ContainsFunc(s.Volumes, func(v string) bool { return mounts.Below(dir, v) })
}

// clusterOf returns the data directory of PostgreSQL that a directory is or lies in, "" if there is none.
func (s *search) clusterOf(dir string) string {
	for ; len(dir) > 1; dir = path.Dir(dir) {
		if _, err := os.Lstat(s.Root + path.Join(dir, clusterMark)); err == nil {
			return dir
		}
	}
	return ""
}

// holdsCluster reports whether a directory is where Debian keeps all of a host's PostgreSQL clusters, or lies above a
// cluster that moves with the tree.
func (s *search) holdsCluster(dir string) bool {
	return dir == "/var/lib/postgresql" || slices.ContainsFunc(slices.Concat(DiscoveredPaths(s.Taken), s.Kept), func(d string) bool {
		return d != dir && mounts.Below(dir, d) && s.clusterOf(d) == d
	})
}

// isGeneral reports whether dir is a shared or system directory. Files that a tree has open there are compared on the
// target instead.
func isGeneral(dir string) bool {
	return slices.Contains(conventional, dir) || path.Dir(dir) == "/home" ||
		slices.Contains([]string{"/", "/home", "/mnt", "/opt", "/root", "/srv", "/tmp", "/var", "/var/tmp", "/var/www"}, dir) ||
		strings.HasPrefix(dir, JavaCounters) ||
		below([]string{"/dev", "/etc", "/proc", "/sys", "/usr"}, dir) && !mounts.Below("/usr/local", dir)
}

// DiscoveredPaths returns the paths of the directories.
func DiscoveredPaths(dirs []FoundDir) (all []string) {
	for _, d := range dirs {
		all = append(all, d.Path)
	}
	return all
}

func within(dirs []FoundDir, file string) bool { return below(DiscoveredPaths(dirs), file) }

func below(dirs []string, file string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return mounts.Below(dir, file) })
}
