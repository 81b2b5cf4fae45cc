package discover

import (
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/worker/internal/files/volumes"
	"drover/worker/internal/host/mounts"
)

// check adds to Doubts each directory that other programs use or that holds other users' files, and each directory that
// a link leads to and that would stay behind.
func (s *search) check(ctx context.Context) error {
	taken := Paths(s.Taken)
	if len(taken) > 0 {
		obstacles, err := s.Obstacles(ctx, taken)
		if err != nil {
			return err
		}
		for i, why := range obstacles {
			if why != "" {
				s.doubt(taken[i], why)
			}
		}
	}
	for _, dir := range slices.Concat(taken, s.Kept) {
		if err := s.checkContent(ctx, dir); err != nil {
			return fmt.Errorf("look through %s: %w", dir, err)
		}
	}
	return nil
}

// checkContent walks a directory, and looks for links that lead out of it and for files that are not the tree's. A
// directory in Kept moves regardless of who owns its files, because they exist nowhere else.
func (s *search) checkContent(ctx context.Context, dir string) error {
	kept := slices.Contains(s.Kept, dir)
	return filepath.WalkDir(s.Root+dir, func(at string, d fs.DirEntry, err error) error {
		file := strings.TrimPrefix(at, s.Root)
		switch {
		case errors.Is(err, fs.ErrNotExist):
			return nil
		case err != nil:
			return err
		case within(s.Doubts, dir):
			return fs.SkipAll
		case d.IsDir() && volumes.Own(d.Name()):
			return fs.SkipDir
		}
		if to := s.leadsOut(file, d); to != "" {
			s.doubt(to, file+" leads there")
			s.Splits = s.Splits || kept
		}
		if kept {
			return ctx.Err()
		}
		if owner := s.ownerOf(file); owner > 0 && dir != pages && !slices.Contains(s.Users, owner) {
			s.doubt(dir, fmt.Sprintf("%s belongs to user %d, as whom none of its processes runs", file, owner))
		}
		if cluster, ok := strings.CutSuffix(file, "/"+clusterMark); ok && cluster != dir {
			s.doubt(dir, "it holds "+cluster+", a cluster of PostgreSQL")
		}
		return ctx.Err()
	})
}

// programPlaces have a host's programs, settings and sockets. A link to those is no sign of data.
var programPlaces = []string{"/dev", "/etc", "/nix", "/proc", "/run", "/snap", "/sys", "/usr"}

// noteLinkedData adds to Left the directories that links in a named volume lead to, if the tree may keep data there.
func (s *search) noteLinkedData(ctx context.Context, volume string) error {
	return filepath.WalkDir(s.Root+volume, func(at string, d fs.DirEntry, err error) error {
		if err != nil {
			return nil //nolint:nilerr // what cannot be read now is found when it is carried
		}
		if d.IsDir() && volumes.Own(d.Name()) {
			return fs.SkipDir
		}
		file := strings.TrimPrefix(at, s.Root)
		to := s.leadsOut(file, d)
		if to == "" || below(programPlaces, to) || below(s.Named, to) || within(s.Left, to) || within(s.Doubts, to) {
			return ctx.Err()
		}
		isProgram := mounts.Below("/opt", to) && !s.isFileOfUser(to)
		if s.mayWrite(to) && !isProgram {
			s.Left = append(s.Left, Dir{to, file + " leads there"})
		}
		return ctx.Err()
	})
}

// leadsOut returns the directory that a link leads to or into, if a move would leave the directory behind; ""
// otherwise.
func (s *search) leadsOut(file string, d fs.DirEntry) string {
	switch {
	case d.Type().IsRegular() && strings.HasSuffix(file, tableLink):
		if file = firstLine(s.Root + file); !path.IsAbs(file) {
			return ""
		}
	case d.Type() != fs.ModeSymlink:
		return ""
	}
	to, err := filepath.EvalSymlinks(s.Root + file)
	if err != nil {
		return "" // it leads nowhere
	}
	if to = strings.TrimPrefix(to, s.Root); !s.isDir(to) {
		if isGeneral(path.Dir(to)) && !s.isFileOfUser(to) {
			return ""
		}
		to = path.Dir(to)
	} else if isGeneral(to) && s.ownerOf(to) == 0 {
		return ""
	}
	if within(s.Taken, to) || below(s.Volumes, to) || !s.Local(to) {
		return ""
	}
	return to
}

// firstLine returns the first line of a file, "" if it cannot be read.
func firstLine(file string) string {
	f, err := os.OpenFile(file, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return ""
	}
	defer f.Close()
	b, _ := io.ReadAll(io.LimitReader(f, unix.PathMax))
	line, _, _ := strings.Cut(string(b), "\n")
	return line
}

// entries lists what is in a directory, without what drover keeps there.
func (s *search) entries(dir string) (files []string) {
	all, _ := os.ReadDir(s.Root + dir) // an unreadable directory counts as empty
	for _, e := range all {
		if !volumes.Own(e.Name()) {
			files = append(files, path.Join(dir, e.Name()))
		}
	}
	return files
}

// writesAll reports whether a directory holds only what the tree writes, listens at or has on its command line.
func (s *search) writesAll(dir string) bool {
	all, own := s.entries(dir), slices.Concat(s.Writes, s.Sockets, s.Args)
	return len(all) > 0 && !slices.ContainsFunc(all, func(file string) bool { return !slices.Contains(own, file) })
}

// hasFileOfTree reports whether a user of the tree has a file in a directory.
func (s *search) hasFileOfTree(dir string) bool {
	return slices.ContainsFunc(s.entries(dir), func(file string) bool { return slices.Contains(s.Users, s.ownerOf(file)) })
}

// isFileOfUser reports whether a file belongs to a user of the tree other than root.
func (s *search) isFileOfUser(file string) bool {
	owner := s.ownerOf(file)
	return owner > 0 && slices.Contains(s.Users, owner)
}

// mayWrite reports whether a user of the tree may write in a directory, or has something in it. The users are assumed
// to be members of every group.
func (s *search) mayWrite(dir string) bool {
	info, err := os.Lstat(s.Root + dir)
	return err == nil && (info.Mode()&0o022 != 0 || slices.Contains(s.Users, 0) || s.isFileOfUser(dir) || s.hasFileOfTree(dir))
}

// ownerOf returns a file's uid, or -1 if it is missing.
func (s *search) ownerOf(file string) int {
	if s.Owner != nil {
		return s.Owner(file)
	}
	var st unix.Stat_t
	if unix.Lstat(s.Root+file, &st) != nil {
		return -1
	}
	return int(st.Uid)
}

func (s *search) isDir(file string) bool {
	info, err := os.Lstat(s.Root + file)
	return err == nil && info.IsDir()
}
