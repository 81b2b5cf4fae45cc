package main

import (
	"errors"
	"io/fs"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"strings"

	"drover/configs"
	"drover/internal/errs"
)

// unitDirs are the directories in which systemd looks for units, in order of precedence.
var unitDirs = []string{
	"/etc/systemd/system", "/usr/local/lib/systemd/system", "/usr/lib/systemd/system", "/lib/systemd/system",
}

// unit is one of drover's systemd units, as installed on this machine.
type unit struct {
	name     string // drover-worker or drover-coordinator
	uid, gid int    // whom it runs as
}

// findUnit returns the unit that runs a daemon, nil if there is none or its user is missing.
func findUnit(daemon string) *unit {
	name := "drover-" + daemon
	for _, dir := range unitDirs {
		text, err := os.ReadFile(filepath.Join(dir, name+".service"))
		if err != nil {
			continue
		}
		u := &unit{name: name}
		for line := range strings.Lines(string(text)) {
			who, ok := strings.CutPrefix(strings.TrimSpace(line), "User=")
			if !ok {
				continue
			}
			found, err := user.Lookup(who)
			if err != nil {
				return nil
			}
			u.uid, _ = strconv.Atoi(found.Uid) // numbers, on Linux
			u.gid, _ = strconv.Atoi(found.Gid)
		}
		return u
	}
	return nil
}

// startWith returns the command that starts a newly configured daemon. It uses the systemd unit if that reads this
// file.
func startWith(daemon, file string) string {
	if standard := "/etc/drover/" + daemon + ".yaml"; file == standard && findUnit(daemon) != nil {
		return "systemctl enable --now drover-" + daemon
	}
	return "drover " + daemon + " --config " + file
}

// chownToUnit makes the unit's user the owner of a coordinator's configuration and state directory. It does nothing if no
// unit would read them, or if the caller is not root and so created them for itself.
func chownToUnit(file string, cfg configs.Coordinator) error {
	u := findUnit("coordinator")
	standard := file == coordinatorFile && cfg.StateDir == configs.DefaultCoordinator().StateDir
	if os.Geteuid() != 0 || u == nil || !standard {
		return nil
	}
	// That user may have owned the directory before, so do not follow links out of it.
	root, err := os.OpenRoot(cfg.StateDir)
	if err != nil {
		return errs.New(errs.Failed, "give %s to the user of %s: %w", cfg.StateDir, u.name, err)
	}
	defer root.Close()
	err = fs.WalkDir(root.FS(), ".", func(path string, _ fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		return root.Lchown(path, u.uid, u.gid)
	})
	if err = errors.Join(err, os.Lchown(file, u.uid, u.gid)); err != nil {
		return errs.New(errs.Failed, "give %s and %s to the user of %s: %w", cfg.StateDir, file, u.name, err)
	}
	return nil
}
