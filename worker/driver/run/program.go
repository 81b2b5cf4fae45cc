package run

import (
	"cmp"
	"errors"
	"os"
	"path"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/worker/host/mounts"
	"drover/worker/keeper"
)

// findsProgram fails if a command or its working directory is surely missing in root. What lies in a volume or in one of
// the tree's own directories is left to the start.
func findsProgram(s workload.Spec, root string) error {
	fd, err := unix.Open(root, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return errs.Wrap(err, "open its root %s", root)
	}
	defer unix.Close(fd)
	mayExist := func(file string) bool {
		mounted := append(s.OwnDirs(), "/dev", "/proc")
		for _, v := range s.Named() {
			mounted = append(mounted, v.Inside)
		}
		if slices.ContainsFunc(mounted, func(dir string) bool { return mounts.Below(dir, file) || mounts.Below(file, dir) }) {
			return true
		}
		f, err := unix.Openat2(fd, file, &unix.OpenHow{Flags: unix.O_PATH | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT})
		if err != nil {
			_, unlinked := os.Lstat(path.Join(root, file)) // a link may lead into a volume
			return !errors.Is(err, unix.ENOENT) || unlinked == nil
		}
		defer unix.Close(f)
		var st unix.Stat_t
		return unix.Fstat(f, &st) != nil || st.Mode != unix.S_IFREG || st.Size != 0 // else it is the stub of a copy
	}
	dir, name := cmp.Or(s.Dir, "/"), s.Command[0]
	if !mayExist(dir) {
		return errs.New(errs.NotFound, "its directory %s is not on this host", dir).WithNext("make it, or choose another with --dir")
	}
	places := []string{""}
	if !strings.Contains(name, "/") {
		places = strings.Split(keeper.PathOf(s.Env), ":")
	}
	for _, place := range places {
		file := path.Join(place, name)
		if !path.IsAbs(file) {
			file = path.Join(dir, file)
		}
		if mayExist(file) {
			return nil
		}
	}
	return errs.New(errs.NotFound, "its command %s is not on this host", name).WithNext("install it, or move the service to a host that has it")
}
