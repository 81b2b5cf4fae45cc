package discover

import (
	"context"
	"io/fs"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"drover/internal/model/workload"
	"drover/worker/internal/host/mounts"
)

// mostSampled bounds the files of a directory that are looked at for a sign of writing.
const mostSampled = 2000

// A tree may open a file only for the moment of a write. There are three signs of such a directory: the tree's command,
// script or environment names it, its user owns it, and that user has written there since the tree's start.

// addClosedData adds the directories with the service's name that evidently hold its data, and returns them.
// The tree must not be separated from them.
func (s *search) addClosedData() (added []string) {
	named, mentioned := s.namedDirs(), s.mentionedDirs()
	for _, dir := range outerFirst(named, mentioned, s.Earlier) {
		if !below(named, dir) || !s.isUnclaimed(dir, nil) {
			continue
		}
		if why := s.signsOfData(dir, slices.Contains(mentioned, dir)); why != "" {
			s.add(dir, why)
			added = append(added, dir)
		}
	}
	return added
}

// signsOfData says why a directory with the service's name holds its data, or returns "".
func (s *search) signsOfData(dir string, isMentioned bool) string {
	isState := mounts.Below("/var/lib", dir)
	switch why := s.signsOfUse(dir, isMentioned); {
	case why != "" && (isState || !s.runsFrom(dir) || s.isWritten(dir)):
		return why
	case slices.Contains(s.Earlier, dir):
		return "an earlier checkpoint or restore point has it"
	case isMentioned && isState && s.runsAsRoot():
		return "its command, script or environment names it, and it has the service's name"
	}
	return ""
}

// addClosed handles the directories whose signs are too weak to refuse a move. It takes one that has two signs, the
// service's name and no obstacle, and adds the others to Left. data is the result of addClosedData.
func (s *search) addClosed(ctx context.Context, data []string) error {
	named, mentioned := s.namedDirs(), s.mentionedDirs()
	for _, dir := range outerFirst(mentioned) {
		if !s.isUnclaimed(dir, data) || within(s.Left, dir) {
			continue
		}
		why := s.signsOfUse(dir, true)
		if why == "" {
			if below(named, dir) && s.runsAsRoot() && !s.runsFrom(dir) {
				s.Left = append(s.Left, Dir{dir, "its command, script or environment names it, but nothing shows that it writes there"})
			}
			continue
		}
		trial := search{Tree: s.Tree, Host: s.Host}
		trial.Kept = nil // they have been checked
		if below(named, dir) && len(s.Taken)+len(s.Kept) < workload.MostFound {
			trial.add(dir, why)
		}
		if err := trial.check(ctx); err != nil {
			return err
		}
		if len(trial.Taken) > 0 && len(trial.Doubts) == 0 {
			s.add(dir, why)
		} else {
			s.Left = append(s.Left, Dir{dir, why + ", but it may not be the service's alone"})
		}
	}
	return nil
}

// namedDirs returns the places for data that have the name of the workload or its unit.
func (s *search) namedDirs() (all []string) {
	for _, name := range s.Names {
		if name != "" { // a plain process has no unit
			all = append(all, path.Join("/srv", name), path.Join("/var/lib", name))
		}
	}
	return slices.DeleteFunc(all, func(dir string) bool { return workload.ProgramDir(dir) == "" })
}

// mentionedDirs returns the paths that the tree names. A written file among Mentions stands for its directory.
func (s *search) mentionedDirs() []string {
	all := slices.Clone(s.Args)
	for _, file := range s.Mentions {
		if !s.isDir(file) && s.isWritten(file) {
			file = path.Dir(file)
		}
		all = append(all, file)
	}
	return all
}

// outerFirst joins lists of directories, so that each comes once, and before those inside it.
func outerFirst(lists ...[]string) []string {
	return slices.Compact(slices.Sorted(slices.Values(slices.Concat(lists...))))
}

// runsFrom reports whether a directory may be that of the tree's code: it holds a working directory, or a file on a
// command line.
func (s *search) runsFrom(dir string) bool {
	files := slices.DeleteFunc(slices.Clone(s.Args), s.isDir)
	return slices.ContainsFunc(slices.Concat(files, s.Cwds), func(at string) bool { return mounts.Below(dir, at) })
}

// runsAsRoot reports whether the tree has no other user than root. A directory's owner is then no sign.
func (s *search) runsAsRoot() bool { return len(s.Users) > 0 && slices.Max(s.Users) == 0 }

// isUnclaimed reports whether a directory lasts, and no rule has taken or doubted it, or taken a part of it other than
// those in except.
func (s *search) isUnclaimed(dir string, except []string) bool {
	hasPart := slices.ContainsFunc(s.Taken, func(d Dir) bool { return mounts.Below(dir, d.Path) && !slices.Contains(except, d.Path) })
	return !isGeneral(dir) && !below([]string{"/run", "/tmp"}, dir) && s.isOpen(dir) &&
		!hasPart && !s.holdsVolume(dir) && !s.holdsCluster(dir) && !slices.Contains(divided, dir)
}

// signsOfUse names two signs that the tree keeps files in a directory, or returns "".
func (s *search) signsOfUse(dir string, isMentioned bool) string {
	switch isOwned := s.isFileOfUser(dir); {
	case isMentioned && isOwned:
		return "its command, script or environment names it, and its user owns it"
	case isMentioned && s.isWritten(dir):
		return "its command, script or environment names it, and files there have changed since its start"
	case isOwned && s.isWritten(dir):
		return "its user owns it, and files there have changed since its start"
	}
	return ""
}

// isWritten reports whether a file of the tree's users, at or below a path, has changed since the tree's start.
func (s *search) isWritten(root string) (is bool) {
	if len(s.Pids) == 0 {
		return false
	}
	left := mostSampled
	_ = filepath.WalkDir(s.Root+root, func(at string, d fs.DirEntry, err error) error { // what is unreadable is no sign
		if err == nil && d.Type().IsRegular() && path.Ext(at) != ".pyc" {
			info, err := d.Info()
			is = err == nil && slices.Contains(s.Users, s.ownerOf(strings.TrimPrefix(at, s.Root))) && s.Wrote(s.Pids[0], info.ModTime())
		}
		if left--; is || left == 0 {
			return fs.SkipAll
		}
		return nil
	})
	return is
}
