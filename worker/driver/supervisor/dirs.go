package supervisor

import (
	"errors"
	"os"
	"path/filepath"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/linux/osfile"
)

// dirsOf returns the directories that systemd makes for a service to write in (systemd.exec(5)).
func dirsOf(service map[string]any) (dirs []string) {
	for _, kind := range []struct{ setting, parent string }{
		{"StateDirectory", "/var/lib"}, {"LogsDirectory", "/var/log"}, {"CacheDirectory", "/var/cache"}, {"RuntimeDirectory", "/run"},
	} {
		names, _ := service[kind.setting].([]string)
		for _, name := range names {
			dirs = append(dirs, filepath.Join(kind.parent, name))
		}
	}
	return dirs
}

// writePidFile writes the PIDFile= of a service that arrived without it, because commands like `nginx -s reload` read
// it. It writes only below /run, and never replaces a file, which may hold more than the pid.
func writePidFile(path string, pid int) error {
	if !strings.HasPrefix(path, "/run/") {
		return nil
	}
	dir, err := osfile.Reach(filepath.Dir(path))
	if err != nil {
		return err
	}
	defer dir.Close()
	fd, err := unix.Openat(int(dir.Fd()), filepath.Base(path), unix.O_WRONLY|unix.O_CREAT|unix.O_EXCL|unix.O_CLOEXEC, 0o644)
	if errors.Is(err, unix.EEXIST) {
		return nil
	}
	if err != nil {
		return err
	}
	f := os.NewFile(uintptr(fd), path)
	_, err = f.WriteString(strconv.Itoa(pid) + "\n")
	return errors.Join(err, f.Close())
}
