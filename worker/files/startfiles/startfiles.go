// Package startfiles finds, reads, compares and writes the files that a program reads when it starts: its unit,
// environment files, configuration and scripts, and the files that those name. They lie outside its volumes.
//
// Start with Host.Find. The types are sent between hosts and stored in checkpoints, as JSON.
package startfiles

import (
	"io/fs"
	"path"
	"slices"
	"strings"
	"time"

	"drover/internal/errs"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
)

// Limits of what one workload carries. Anything beyond them is only compared.
const (
	maxFiles = 2000
	maxBytes = 4 << 20
)

// Host reads and writes one host's files.
type Host struct {
	Root string // prefix of every path; "" except in tests
	// Volumes are left alone, with everything below them.
	Volumes []string
}

// Set is the start files of one workload.
type Set struct {
	Roots []Root `json:"roots,omitempty"`
	// Dirs are created where they are missing: the parents of the roots, and the directories that jobs name.
	Dirs []File `json:"dirs,omitempty"`
	// Needs are files of packages that the roots link to, or that jobs run.
	Needs []string `json:"needs,omitempty"`
}

// Root is a file, or a directory with all its files. It is replaced as a whole or not at all.
type Root struct {
	Path  string `json:"path"`
	Files []File `json:"files,omitempty"` // none if nothing is at Path
	// Stays says why the root is only compared, or is "". Its files then have no content.
	Stays string `json:"stays,omitempty"`
	// Summed says that Files has one entry, whose Sum stands for all.
	Summed bool `json:"summed,omitempty"`
	// Retires says that the root is one of Project.Definitions.
	Retires bool `json:"retires,omitempty"`
}

// File is a regular file, a symbolic link or a directory.
type File struct {
	Path       string            `json:"path"`
	Sum        string            `json:"sum,omitempty"` // "" if there is no such file
	Mode       fs.FileMode       `json:"mode,omitempty"`
	User       Account           `json:"user,omitzero"`
	Group      Account           `json:"group,omitzero"`
	Modified   time.Time         `json:"modified,omitzero"`
	Shipped    bool              `json:"shipped,omitempty"` // it is as its package has installed it
	Content    []byte            `json:"content,omitempty"` // of a link: its target
	Attributes map[string][]byte `json:"attributes,omitempty"`
}

// Account is a user or group. Another host uses the number only if it does not know the name.
type Account struct {
	Name string `json:"name,omitempty"`
	ID   int    `json:"id,omitempty"`
}

func (a Account) is(b Account) bool { return a.ID == b.ID || a.Name != "" && a.Name == b.Name }

// Exists reports whether f describes a file, and not its absence.
func (f File) Exists() bool { return f.Sum != "" }

// Equal reports whether a program would find no difference between two files.
func (f File) Equal(o File) bool {
	return f.Sum == o.Sum && (f.Mode.Type() == fs.ModeSymlink || f.Mode == o.Mode && f.User.is(o.User) && f.Group.is(o.Group))
}

// Outline returns the set without the contents of its files.
func (s Set) Outline() Set {
	s.Roots = slices.Clone(s.Roots)
	for i, r := range s.Roots {
		s.Roots[i] = r.Outline()
	}
	return s
}

// Outline returns the root without the contents of its files.
func (r Root) Outline() Root {
	r.Files = slices.Clone(r.Files)
	for i := range r.Files {
		r.Files[i].Content, r.Files[i].Attributes = nil, nil
	}
	return r
}

// IsProgram reports whether the root is one executable file.
func (r Root) IsProgram() bool {
	return r.Stays == compiled || len(r.Files) == 1 && r.Files[0].Mode.IsRegular() && r.Files[0].Mode&0o111 != 0
}

// Paths returns the paths of all roots.
func (s Set) Paths() (paths []string) {
	for _, r := range s.Roots {
		paths = append(paths, r.Path)
	}
	return paths
}

// Lists reports whether the set has a file or directory at a path.
func (s Set) Lists(at string) bool {
	return slices.ContainsFunc(s.Roots, func(r Root) bool {
		return r.Stays == "" && mounts.Below(r.Path, at) && slices.ContainsFunc(r.Files, func(f File) bool { return f.Path == at && f.Exists() })
	})
}

// Has reports whether the set has a file that equals f.
func (s Set) Has(f File) bool {
	return slices.ContainsFunc(s.Roots, func(r Root) bool {
		if r.Retires && f.Path == r.Path+retired {
			r = r.movedTo(f.Path)
		}
		return mounts.Below(r.Path, f.Path) && slices.ContainsFunc(r.Files, func(o File) bool { return o.Path == f.Path && o.Equal(f) })
	})
}

// Validate refuses a set that Find could not have returned.
func (s Set) Validate() error {
	for _, r := range s.Roots {
		if !mayCarry(r.Path) {
			return errs.New(errs.Invalid, "%q cannot be a start file", r.Path)
		}
		for _, f := range r.Files {
			if !mounts.Below(r.Path, f.Path) || !mayCarry(f.Path) || f.Mode.Type()&^(fs.ModeDir|fs.ModeSymlink) != 0 {
				return errs.New(errs.Invalid, "%q cannot be a start file in %q", f.Path, r.Path)
			}
		}
	}
	for _, d := range s.Dirs {
		if !isClean(d.Path) || Within(volatile, d.Path) || d.Mode.Type() != fs.ModeDir {
			return errs.New(errs.Invalid, "%q cannot be a directory of start files", d.Path)
		}
	}
	return nil
}

// Within reports whether a path is one of dirs, or below one.
func Within(dirs []string, at string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return mounts.Below(dir, at) })
}

func isClean(at string) bool { return path.IsAbs(at) && path.Clean(at) == at }

// volatile lists the directories whose files no start relies on.
var volatile = []string{"/dev", "/proc", "/run", "/sys", "/tmp", "/var/cache", "/var/run", "/var/tmp"}

// hostsOwn lists the beginnings of paths that belong to each host, beyond those that no volume may replace.
var hostsOwn = []string{
	"/boot/", "/etc/alternatives", "/etc/apt", "/etc/cron", "/etc/debian_version", "/etc/default/locale", "/etc/environment",
	"/etc/krb5.keytab", "/etc/ld.so", "/etc/locale", "/etc/localtime", "/etc/mailname", "/etc/mtab", "/etc/os-release", "/etc/profile",
	"/etc/security", "/etc/ssh/ssh_host_", "/etc/ssl/certs/ca-certificates.crt", "/etc/ssl/certs/ssl-cert-snakeoil",
	"/etc/ssl/private/ssl-cert-snakeoil", "/etc/sudoers", "/etc/timezone", "/usr/local/bin/drover", "/var/lib/dpkg", "/var/lib/drover",
	"/var/log/", "/var/spool/",
}

// IsPackaged reports whether a path is where only packages put files.
func IsPackaged(at string) bool {
	return Within([]string{"/bin", "/lib", "/lib64", "/sbin", "/usr"}, at) && !mounts.Below("/usr/local", at)
}

// IsUnitFile reports whether systemd reads a path as a unit or a drop-in.
func IsUnitFile(at string) bool {
	return strings.HasPrefix(at, "/etc/systemd/system/") || strings.HasPrefix(at, "/etc/systemd/system.control/") ||
		strings.HasPrefix(at, "/usr/local/lib/systemd/system/")
}

// mayCarry reports whether another host's file may be put at a path.
func mayCarry(at string) bool {
	switch {
	case !isClean(at) || strings.Count(at, "/") < 2 || IsPackaged(at) || Within(volatile, at):
		return false
	case IsUnitFile(at):
		return !strings.Contains(at, "/drover") && !strings.Contains(at, "zz-drover")
	}
	return !slices.ContainsFunc(hostsOwn, func(own string) bool { return strings.HasPrefix(at, own) }) && volumes.MayReplace(at) == nil
}
