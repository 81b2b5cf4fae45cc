package volumes

import (
	"io"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"
)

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
		if !Own(e.Name()) {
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

// isFileOfUser reports whether a file belongs to a user of the tree other than root.
func (s *search) isFileOfUser(file string) bool {
	owner := s.ownerOf(file)
	return owner > 0 && slices.Contains(s.Users, owner)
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
