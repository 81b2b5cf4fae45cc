package discover

import (
	"context"
	"fmt"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"drover/internal/model/workload"
	"drover/worker/internal/host/mounts"
)

// Tree describes what a tree uses outside its volumes. Paths are absolute and have no symbolic links.
type Tree struct {
	Names    []string // of the workload and its unit
	Programs []string
	Users    []int
	Writes   []string // files that are open for writing
	Filled   []string // the files in Writes that are not empty
	Sockets  []string // paths of the Unix sockets that it has bound
	Cwds     []string // working directories
	Args     []string // paths on its command lines
	Mentions []string // paths in its environment, and in the scripts and settings among Args
	UnitDirs []string // StateDirectory= and the like
	Volumes  []string // where it sees its volumes, Kept among them
	Kept     []string // discovered for an earlier move
	Named    []string // volumes that the operator has named, and whose links are to be checked
	Earlier  []string // discovered for earlier checkpoints and restore points
	Pids     []int    // of its processes, if they are the host's
	PidFile  string   // that its unit names
}

// Host is where a tree runs.
type Host struct {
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

// Dir is a directory, and why it is taken or not.
type Dir struct {
	Path string
	Why  string
}

// Result is what a search has found.
type Result struct {
	Taken  []Dir // empty if there are doubts
	Doubts []Dir // may be the tree's, and cannot be taken
	Left   []Dir // possibly shared; they stay without blocking the others
	// Splits is true if a move would separate the tree from files that it needs, and so must be refused.
	Splits bool
}

// search is one run of Find.
type search struct {
	Tree
	Host
	Result
}

// Find returns the directories that belong to the tree. A tree that keeps no files outside its volumes has none.
func Find(ctx context.Context, t Tree, h Host) (Result, error) {
	s := &search{Tree: t, Host: h}
	s.addState()
	if err := s.addVisited(ctx); err != nil {
		return Result{}, err
	}
	lasts := func(dir string) bool { return !mounts.Below("/run", dir) && s.isDir(dir) }
	if slices.ContainsFunc(slices.Concat(Paths(s.Taken), s.Kept), lasts) {
		s.addSurroundings()
	}
	data := s.addClosedData()
	if err := s.check(ctx); err != nil {
		return Result{}, err
	}
	if len(s.Doubts) > 0 {
		s.Splits = s.Splits || len(s.Taken)+len(data) > 0 || slices.ContainsFunc(s.Doubts, s.hasData)
		s.Taken = nil
	}
	if len(s.Doubts) == 0 {
		if err := s.addClosed(ctx, data); err != nil {
			return Result{}, err
		}
	}
	if err := s.addSingleFiles(ctx); err != nil {
		return Result{}, err
	}
	for _, cwd := range s.Cwds {
		if !isGeneral(cwd) && s.isOpen(cwd) && !s.holdsCluster(cwd) && !within(s.Left, cwd) && len(s.entries(cwd)) > 0 && len(s.Doubts) == 0 {
			s.Left = append(s.Left, Dir{cwd, "it works there, but has no file there open for writing"})
		}
	}
	for _, dir := range s.Named {
		if err := s.noteLinkedData(ctx, dir); err != nil {
			return Result{}, fmt.Errorf("look through %s: %w", dir, err)
		}
	}
	s.Left = slices.DeleteFunc(s.Left, func(d Dir) bool { return within(s.Taken, d.Path) })
	slices.SortFunc(s.Taken, func(a, b Dir) int { return strings.Compare(a.Path, b.Path) })
	return s.Result, nil
}

// hasData reports whether a directory is a cluster of PostgreSQL, or has a file with content that the tree writes.
func (s *search) hasData(d Dir) bool {
	return s.clusterOf(d.Path) != "" || slices.ContainsFunc(s.Filled, func(file string) bool { return mounts.Below(d.Path, file) })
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
}

// isLinkedState reports whether /var/lib/NAME of one of the tree's programs is a link to dir.
func (s *search) isLinkedState(dir string) bool {
	return !s.holdsCluster(dir) && slices.ContainsFunc(NamesOf(s.Programs), func(name string) bool {
		link := path.Join("/var/lib", name)
		to, err := filepath.EvalSymlinks(s.Root + link)
		return err == nil && link != dir && to == s.Root+dir
	})
}

// addVisited adds the directories that the tree's programs are known to use, unless other programs may use them too.
func (s *search) addVisited(ctx context.Context) error {
	var all []Dir
	if slices.ContainsFunc(s.Taken, func(d Dir) bool { return slices.Contains(webLogs, d.Path) }) {
		all = append(all, Dir{pages, "Debian's web servers have their pages there"})
	}
	if s.hasFileOfTree(sessions) {
		all = append(all, Dir{sessions, "PHP keeps its sessions there"})
	}
	for _, d := range all {
		if !s.isOpen(d.Path) || !slices.ContainsFunc(s.Programs, func(p string) bool { return Visits(p, d.Path) }) {
			continue
		}
		why, err := s.Obstacles(ctx, []string{d.Path})
		switch {
		case err != nil:
			return err
		case why[0] != "":
			s.Left = append(s.Left, Dir{d.Path, why[0]})
		default:
			s.add(d.Path, d.Why)
		}
	}
	return nil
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
			s.addMentioned(cwd, "it works in "+cwd)
		}
	}
	for _, arg := range s.Args {
		if s.isDir(arg) {
			s.addMentioned(arg, "its command names "+arg)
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
			hasPart := slices.ContainsFunc(s.Taken, func(part Dir) bool { return mounts.Below(dir, part.Path) })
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

// addMentioned adds a directory in which the tree has no file open for writing, if it may keep files there.
func (s *search) addMentioned(dir, why string) {
	switch {
	case isGeneral(dir) || !s.isOpen(dir):
	case !s.mayWrite(dir) || below([]string{"/opt", "/usr/local"}, dir) && !s.isFileOfUser(dir):
		s.Left = append(s.Left, Dir{dir, why + ", and it seems only to read there"})
	default:
		s.addAround(dir, why)
	}
}

// addAround takes the whole program directory that contains the directory used, or adds it to Doubts if it may not
// belong to the tree alone.
func (s *search) addAround(used, why string) {
	if isGeneral(used) || !s.isOpen(used) {
		return
	}
	switch dir, cluster := workload.ProgramDir(used), s.clusterOf(used); {
	case cluster != "":
		s.add(cluster, "it is its cluster of PostgreSQL")
	case mounts.Below(sessions, used), dir == pages && within(s.Left, dir): // addVisited decides
	case slices.Contains(divided, dir) && used != dir && s.isOwn(dir):
		part, _, _ := strings.Cut(strings.TrimPrefix(used, dir+"/"), "/")
		s.add(path.Join(dir, part), why)
	case dir == "":
		s.doubt(s.outermost(used), why+", and drover cannot tell how much of what lies there is its own")
	case !s.isOwn(dir):
		s.doubt(dir, why+", and nothing says that all of the directory is its own")
	default:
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

// add takes a directory, replacing any taken ones inside it.
func (s *search) add(dir, why string) {
	switch {
	case workload.ProgramDir(dir) == "":
		s.doubt(dir, why+", and drover takes no directory there by itself")
	case s.holdsVolume(dir):
		s.doubt(dir, why+", and a part of it is a volume")
	case !s.Local(dir) || !s.isDir(dir):
		s.doubt(dir, why+", and not all of it is this host's own")
	case len(s.Taken)+len(s.Kept) >= workload.MostFound:
		s.doubt(dir, fmt.Sprintf("drover finds at most %d directories", workload.MostFound))
	default:
		s.Taken = slices.DeleteFunc(s.Taken, func(d Dir) bool { return mounts.Below(dir, d.Path) })
		s.Taken = append(s.Taken, Dir{dir, why})
	}
}

// doubt adds a directory that cannot be taken to Doubts, unless it lies in a directory that is already there.
func (s *search) doubt(dir, why string) {
	if !within(s.Doubts, dir) && len(s.Doubts) < workload.MostFound {
		s.Doubts = append(s.Doubts, Dir{dir, why})
	}
}

// isOpen reports whether a path is a directory of this host about which nothing is decided yet.
func (s *search) isOpen(dir string) bool {
	return !within(s.Taken, dir) && !within(s.Doubts, dir) && !below(s.Volumes, dir) &&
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
	return dir == "/var/lib/postgresql" || slices.ContainsFunc(slices.Concat(Paths(s.Taken), s.Kept), func(d string) bool {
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

// Paths returns the paths of the directories.
func Paths(dirs []Dir) (all []string) {
	for _, d := range dirs {
		all = append(all, d.Path)
	}
	return all
}

func within(dirs []Dir, file string) bool { return below(Paths(dirs), file) }

func below(dirs []string, file string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return mounts.Below(dir, file) })
}
