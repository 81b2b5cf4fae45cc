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

// addClosed looks for directories in which the tree opens a file only for the moment of a write. It has three signs: the
// tree's command, script or environment names the directory, its user owns it, and that user has written there since the
// tree's start. With two of them, a directory that has the service's name is taken, and any other is added to Left.
// The signs are too weak to refuse a move.
func (s *search) addClosed(ctx context.Context) error {
	mentioned := slices.Clone(s.Args)
	for _, file := range s.Mentions {
		if !s.isDir(file) && s.isWritten(file) {
			file = path.Dir(file)
		}
		mentioned = append(mentioned, file)
	}
	var named []string
	for _, name := range s.Names {
		if name != "" { // a plain process has no unit
			named = append(named, path.Join("/srv", name), path.Join("/var/lib", name))
		}
	}
	for _, dir := range slices.Concat(named, mentioned) {
		if !s.isUnclaimed(dir) {
			continue
		}
		why := s.signsOfUse(dir, slices.Contains(mentioned, dir))
		if why == "" {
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
			s.Taken = append(s.Taken, trial.Taken...)
		} else {
			s.Left = append(s.Left, Dir{dir, why + ", but it may not be the service's alone"})
		}
	}
	return nil
}

// isUnclaimed reports whether a directory lasts, and no other rule has decided about it or a part of it.
func (s *search) isUnclaimed(dir string) bool {
	hasPart := slices.ContainsFunc(s.Taken, func(d Dir) bool { return mounts.Below(dir, d.Path) })
	return !isGeneral(dir) && !below([]string{"/run", "/tmp"}, dir) && s.isOpen(dir) && !within(s.Left, dir) &&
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
