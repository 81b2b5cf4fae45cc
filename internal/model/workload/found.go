package workload

import (
	"path"
	"slices"
	"strings"

	"drover/internal/errs"
)

// MostFound limits the discovered volumes of one workload.
const MostFound = 32

// parents lists the directories in which programs have their own subdirectories, inner ones first.
var parents = []string{
	"/var/lib/private", "/var/log/private", "/var/cache/private", // where systemd keeps those of a DynamicUser=
	"/run/lock", "/run", "/var/lib", "/var/log", "/var/cache", "/var/spool", "/var/www", "/srv", "/opt",
}

// hostNames lists the subdirectories of parents that belong to the host or to many programs, regardless of who has a
// file open there.
var hostNames = []string{
	"apt", "containerd", "containers", "credentials", "cron", "dbus", "debconf", "docker", "dpkg", "journal", "kubelet",
	"libvirt", "lock", "log", "lxc", "machines", "mail", "misc", "mount", "netns", "private", "rpm", "screen", "shm",
	"snapd", "sudo", "systemd", "tmp", "udev", "user", "wtmpdb",
}

// ProgramDir returns the program-specific directory that is or contains file, such as /var/lib/mysql for
// /var/lib/mysql/ibdata1, or "".
func ProgramDir(file string) string {
	if path.Clean(file) != file || strings.Contains(file, ".drover-") {
		return ""
	}
	for _, parent := range parents {
		if rest, ok := strings.CutPrefix(file, parent+"/"); ok {
			name, _, _ := strings.Cut(rest, "/")
			if slices.Contains(hostNames, name) || strings.HasPrefix(name, "drover") {
				return ""
			}
			return parent + "/" + name
		}
	}
	return ""
}

// MayHoldData reports whether a path can be a discovered volume: it is no part of the system, and neither a home nor a
// person's settings in one.
func MayHoldData(at string) bool {
	if ProgramDir(at) != "" || at == "/var/mail" {
		return true
	}
	if !path.IsAbs(at) || path.Clean(at) != at || at == "/" || strings.Contains(at, ".drover-") {
		return false
	}
	switch names := strings.Split(at[1:], "/"); names[0] {
	case "bin", "boot", "dev", "etc", "lib", "lib32", "lib64", "opt", "proc", "run", "sbin", "srv", "sys", "tmp":
		return false
	case "home":
		return len(names) > 2 && names[2] != ".ssh" && (len(names) > 3 || names[2][0] != '.')
	case "root":
		return len(names) > 1 && names[1] != ".ssh" && (len(names) > 2 || names[1][0] != '.')
	case "usr":
		return len(names) > 3 && names[1] == "local" || len(names) == 3 && names[1] == "local" && !slices.Contains(localDirs, names[2])
	case "var":
		return len(names) > 2 && !slices.Contains(parents, "/var/"+names[1]) && names[1] != "tmp"
	case "media", "mnt":
		return len(names) > 1
	}
	return true
}

// localDirs are the shared directories in /usr/local.
var localDirs = []string{"bin", "etc", "games", "include", "lib", "libexec", "man", "sbin", "share", "src"}

// Named returns the volumes that the user has named.
func (s Spec) Named() (named []Volume) {
	for _, v := range s.Volumes {
		if !v.Found {
			named = append(named, v)
		}
	}
	return named
}

// Found returns the directories of the volumes that drover has found.
func (s Spec) Found() (dirs []string) {
	for _, v := range s.Volumes {
		if v.Found {
			dirs = append(dirs, v.Host)
		}
	}
	return dirs
}

// WithFound returns the spec with the volumes that the user has named, followed by these directories.
func (s Spec) WithFound(dirs []string) Spec {
	if len(dirs)+len(s.Found()) == 0 {
		return s
	}
	s.Volumes = s.Named()
	for _, dir := range dirs {
		s.Volumes = append(s.Volumes, Volume{Host: dir, Inside: dir, Found: true})
	}
	return s
}

// CheckFound refuses discovered volumes that discovery could not have produced. A target relies on this check, because
// the list comes from the source.
func (s Spec) CheckFound() error {
	n := 0
	for _, v := range s.Volumes {
		if !v.Found && n == 0 {
			continue
		}
		if n++; n > MostFound || !s.FindVolumes || !v.Found || v.Shared || v.Host != v.Inside || !s.mayBeFound(v.Host) {
			return errs.New(errs.Invalid, "service %s: %q cannot be a volume that drover has found", s.Name, v.Host).
				WithNext("name it with --volume")
		}
	}
	return nil
}

// AgainWith tells a user how to give the workload these directories as volumes.
func (s Spec) AgainWith(dirs []string) string {
	var flags []string
	for _, dir := range dirs {
		if s.Kind == Run {
			dir += ":" + dir
		}
		flags = append(flags, "--volume "+ShellWord(dir))
	}
	return s.UpdateWith(strings.Join(flags, " "))
}

// UpdateWith tells a user to change the workload with these flags.
func (s Spec) UpdateWith(flags string) string {
	return "run `" + strings.Join([]string{"drover", "update", s.Name, flags}, " ") + "`"
}

// BeforeAdoption rewrites the advice of UpdateWith in a text, for a tree that is no workload yet.
func (s Spec) BeforeAdoption(text string) string {
	prepare := "run `" + strings.Join([]string{"drover", "prepare"}, " ")
	text = strings.ReplaceAll(text, prepare, "adopt it and "+prepare)
	return strings.ReplaceAll(text, strings.TrimSuffix(s.UpdateWith(""), "`"), "repeat the command with `")
}

// AfterAdoption rewrites the advice of UpdateWith in a text, for a tree that is adopted along with others.
func (s Spec) AfterAdoption(text string) string {
	update := strings.TrimSuffix(s.UpdateWith(""), "`")
	return strings.ReplaceAll(text, update, "once "+s.Name+" is adopted, "+update)
}
