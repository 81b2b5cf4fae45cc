package shm

import (
	"errors"
	"io/fs"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/model/workload"
	"drover/worker/files"
)

// Staging is where a workload's files arrive: beside their final names, in directories that only root can enter.
type Staging struct {
	Workload string
	// Root is the root directory of a drill's private view of this host, in which existing files may be replaced. It is
	// "" for the host itself.
	Root string
}

func (s Staging) home(place string) string { return s.Root + path.Join(place, ".drover-"+s.Workload) }

// at returns where a file, or the directory of one, is staged. The files are one level below the private directory
// home, because the copy of /dev/shm or /tmp gets the original's mode, which lets anybody write.
func (s Staging) at(file string) string {
	place := places[0]
	if !strings.HasPrefix(file, place) {
		place = places[1]
	}
	return s.home(place) + "/files" + strings.TrimPrefix(file, place)
}

// Dirs returns the directories that receive the files. Each is made when it is first opened.
func (s Staging) Dirs() (list files.List) {
	for i, place := range places {
		open := func() (*os.File, error) {
			if err := errs.Except(os.Mkdir(s.home(place), 0o700), fs.ErrExist); err != nil {
				return nil, err
			}
			if !s.isOurs(place) {
				return nil, errs.New(errs.Conflict, "%s is not drover's", s.home(place)).WithNext("see who has made it, and rename it")
			}
			if err := errs.Except(os.Mkdir(s.at(place), 0o700), fs.ErrExist); err != nil {
				return nil, err
			}
			return os.Open(s.at(place))
		}
		list = append(list, files.Dir{Number: files.HostShm + i, Inside: place, Host: s.at(place), Opener: open})
	}
	return list
}

func (s Staging) isOurs(place string) bool {
	var st unix.Stat_t
	return unix.Lstat(s.home(place), &st) == nil && st.Mode == unix.S_IFDIR|0o700 && int(st.Uid) == os.Geteuid()
}

// Clear removes the staging directories. Files that Put has linked to their final paths stay there.
func (s Staging) Clear() (err error) {
	for _, place := range places {
		if s.isOurs(place) {
			err = errors.Join(err, os.RemoveAll(s.home(place)))
		}
	}
	return err
}

// Find describes the staged files with these paths. It adds their other names, which CRIU may have made.
func (s Staging) Find(paths []string) (all []File, err error) {
	ids := map[ID]bool{}
	for _, file := range paths {
		f, ok := fileAt(s.at(file))
		if !isSharedMemory(file) || !ok || !slices.ContainsFunc(places, func(p string) bool { return strings.HasPrefix(file, p) && s.isOurs(p) }) {
			return nil, errs.New(errs.Failed, "the service's %q has not come with it", file)
		}
		f.Path, ids[f.ID] = file, true
		all = append(all, f)
	}
	entries, _ := os.ReadDir(s.at(Dir)) // it is missing if only counters have come
	for _, e := range entries {
		file := path.Join(Dir, e.Name())
		if f, ok := fileAt(s.at(file)); ok && ids[f.ID] && !slices.Contains(paths, file) {
			f.Path = file
			all = append(all, f)
		}
	}
	return all, nil
}

// Put links a staged file to its final path. It replaces an existing file only in a drill's private view, or if the
// file is a JVM's counters that no process uses.
func (s Staging) Put(f File) error {
	dir, err := s.openDir(f)
	if err != nil {
		return errs.Wrap(err, "give the service its %s", f.Path)
	}
	defer dir.Close()
	name := path.Base(f.Path)
	if there, ok := fileAt(osfile.Path(dir, name)); ok && there.ID == f.ID {
		return nil
	} else if ok && (s.Root != "" || IsCounters(f.Path) && !InUse(f.Path)) {
		_ = unix.Unlinkat(int(dir.Fd()), name, 0) // if this fails, Linkat reports the conflict
	}
	err = unix.Linkat(unix.AT_FDCWD, s.at(f.Path), int(dir.Fd()), name, 0)
	if errors.Is(err, unix.EEXIST) {
		return errs.New(errs.Conflict, "the service has %s, and so has this host", f.Path).WithNext("%s", Aside(f.Path))
	}
	return errs.WrapAs(errs.Failed, err, "give the service its %s", f.Path)
}

// Aside returns the advice for a file of this host that has the same name as a file of an incoming tree.
func Aside(file string) string {
	return "choose another host; or, if no program there needs it, rename it: mv -n " + workload.ShellWord(file) + " " + workload.ShellWord(file+".old")
}

// InUse reports whether a process has the file at a path open or mapped. It also returns true if the processes cannot
// be listed.
func InUse(file string) bool {
	f, ok := fileAt(file)
	if !ok {
		return false
	}
	users, err := Users([]File{f}, func(int) bool { return true })
	return err != nil || len(users) > 0
}

// openDir opens the directory in which a staged file gets its name. It creates the directory of a JVM's counters if it
// is missing.
func (s Staging) openDir(f File) (*os.File, error) {
	const how = os.O_RDONLY | unix.O_DIRECTORY
	at := s.Root + path.Dir(f.Path)
	if !IsCounters(f.Path) {
		return os.OpenFile(at, how, 0)
	}
	var want, is unix.Stat_t
	if err := unix.Lstat(path.Dir(s.at(f.Path)), &want); err != nil {
		return nil, err
	}
	made := os.Mkdir(at, 0o700) == nil
	dir, err := os.OpenFile(at, how|unix.O_NOFOLLOW, 0)
	if err != nil {
		return nil, err
	}
	if made {
		err = errors.Join(dir.Chown(int(want.Uid), int(want.Gid)), unix.Fchmod(int(dir.Fd()), want.Mode&0o777))
	} else if err = unix.Fstat(int(dir.Fd()), &is); err == nil && is.Uid != want.Uid {
		err = errs.New(errs.Conflict, "%s belongs to user %d here, not to %d", path.Dir(f.Path), is.Uid, want.Uid).WithNext("%s", Aside(path.Dir(f.Path)))
	}
	if err != nil {
		return nil, errors.Join(err, dir.Close())
	}
	return dir, nil
}

// removeFiles removes all names of the given files, except for files that a process has open or mapped. A JVM's counters are
// removed even while another process reads them.
func removeFiles(all []File) error {
	var there []File
	for _, f := range inMemory() {
		if slices.ContainsFunc(all, func(own File) bool { return own.ID == f.ID }) {
			there = append(there, f)
		}
	}
	users, err := Users(there, func(int) bool { return true })
	if err != nil {
		return err
	}
	for _, f := range there {
		if users[f.ID] == 0 {
			err = errors.Join(err, errs.Except(os.Remove(f.Path), fs.ErrNotExist))
		}
	}
	for _, f := range all {
		if IsCounters(f.Path) {
			err = errors.Join(err, removeCounters(f))
		}
	}
	return err
}

func removeCounters(f File) error {
	dir, err := os.OpenFile(path.Dir(f.Path), os.O_RDONLY|unix.O_DIRECTORY|unix.O_NOFOLLOW, 0)
	if err != nil {
		return nil // it is gone, or not the directory that it was
	}
	defer dir.Close()
	if there, ok := fileAt(osfile.Path(dir, path.Base(f.Path))); !ok || there.ID != f.ID {
		return nil
	}
	return errs.Except(unix.Unlinkat(int(dir.Fd()), path.Base(f.Path), 0), unix.ENOENT)
}
