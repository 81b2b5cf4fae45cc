package manager

import (
	"io/fs"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"drover/internal/errs"
)

// Records are the data from which a target's manager creates the container.
type Records struct {
	// JoinedBy names the running containers that have joined its network namespace.
	JoinedBy []string `json:"joined_by,omitempty"`

	Files   map[string][]byte            `json:"files"` // the manager's own
	Restart string                       `json:"restart,omitempty"`
	Labels  map[string]map[string]string `json:"labels,omitempty"` // of its named volumes
	Secrets map[string]Secret            `json:"secrets,omitempty"`
	Streams Streams                      `json:"streams"`
	Unit    []UnitFile                   `json:"unit,omitempty"`

	HostFiles []HostFile   `json:"host_files,omitempty"`
	Rest      *ProjectRest `json:"project_rest,omitempty"`
}

// Streams name the pipes of a container's standard input, output and error, as "pipe:[4711]"; "" for none.
type Streams [3]string

// Secret is the content of a podman secret that is sent with a container.
type Secret struct {
	Stored  []byte `json:"stored"`            // as podman has it
	Mounted []byte `json:"mounted,omitempty"` // the container's copy, which may be older
}

// HostFile is a file outside the container that is sent with it, such as a compose file, or a directory above such a
// file.
type HostFile struct {
	Path     string      `json:"path"`
	Mode     fs.FileMode `json:"mode"`
	UID      int         `json:"uid"`
	GID      int         `json:"gid"`
	Content  []byte      `json:"content,omitempty"`
	Modified time.Time   `json:"modified,omitzero"`
}

// Check refuses records that a target must not act on.
func (r Records) Check(c Container) error {
	if !restartPolicy.MatchString(r.Restart) {
		return errs.New(errs.Invalid, "the container's records have the restart policy %q", r.Restart)
	}
	if !r.Rest.isValid() {
		return errs.New(errs.Invalid, "the container's records have a project with a malformed id or path")
	}
	for name := range r.Secrets {
		if !IsSecretName(name) {
			return errs.New(errs.Invalid, "the container's records have the secret %q", name)
		}
	}
	for _, f := range r.HostFiles {
		if !IsHostPath(f.Path) || c.Manager == "" {
			return errs.New(errs.Invalid, "the container's records have the file %q", f.Path)
		}
	}
	for _, f := range r.Unit {
		if !MayCarry(c.Unit.Name, f.Path) || f.Mode != f.Mode.Perm() {
			return errs.New(errs.Invalid, "the container's records have the file %q, which is not its unit's", f.Path)
		}
	}
	return nil
}

// IsSecretName reports whether a name is safe in a path and on a command line.
func IsSecretName(name string) bool {
	return filepath.IsLocal(name) && filepath.Base(name) == name && name != "." && !strings.HasPrefix(name, "-")
}

// IsHostPath reports whether a HostFile may have that path: an absolute and clean one.
func IsHostPath(path string) bool { return filepath.IsAbs(path) && filepath.Clean(path) == path }

// RestartPolicy is a restart policy as docker and podman describe it.
type RestartPolicy struct {
	Name              string
	MaximumRetryCount int
}

// String returns the policy as --restart takes it, or "" for none.
func (p RestartPolicy) String() string {
	switch {
	case p.Name == "no":
		return ""
	case p.MaximumRetryCount > 0:
		return p.Name + ":" + strconv.Itoa(p.MaximumRetryCount)
	}
	return p.Name
}
