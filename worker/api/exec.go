package api

import (
	"path"
	"slices"
	"strings"

	"drover/internal/errs"
)

// ExecRequest has either a Command or a Copy.
type ExecRequest struct {
	Command  []string  `json:"command,omitempty"`
	Copy     *Copy     `json:"copy,omitempty"`
	User     string    `json:"user,omitempty"` // USER[:GROUP]; "" is the user of the tree's root process
	Env      []string  `json:"env,omitempty"`  // KEY=value, added to the tree's
	Dir      string    `json:"dir,omitempty"`  // "" is the working directory of the tree's root process
	Terminal *Terminal `json:"terminal,omitempty"`
	By       string    `json:"by,omitempty"` // who asks; the leader sets it
}

// Terminal is the initial size of a command's terminal.
type Terminal struct {
	Rows    uint16 `json:"rows"`
	Columns uint16 `json:"columns"`
}

// Copy makes a tar stream of Path on the standard output, or with In unpacks the standard input there.
type Copy struct {
	Path   string `json:"path"` // absolute, in the tree's root
	In     bool   `json:"in,omitempty"`
	Top    string `json:"top,omitempty"`    // with In: the first part of all names; "" for any names
	Owners bool   `json:"owners,omitempty"` // with In: keep the files' owners
	Follow bool   `json:"follow,omitempty"` // without In: follow Path if it is a symbolic link
}

// maxPath is the kernel's limit on a path, in bytes.
const maxPath = 4095

// Validate returns the first problem in a request. It never quotes an argument or a value, which may be secret.
func (r ExecRequest) Validate() error {
	hasNUL := func(s string) bool { return strings.Contains(s, "\x00") }
	switch {
	case r.Copy == nil && (len(r.Command) == 0 || r.Command[0] == ""):
		return errs.New(errs.Invalid, "the command is missing")
	case r.Copy != nil && (len(r.Command) > 0 || r.Terminal != nil || r.Dir != ""):
		return errs.New(errs.Invalid, "a copy takes no command, terminal or working directory")
	case r.Copy != nil && (!path.IsAbs(r.Copy.Path) || len(r.Copy.Path) > maxPath || hasNUL(r.Copy.Path)):
		return errs.New(errs.Invalid, "%.100q is no absolute path", r.Copy.Path)
	case r.Dir != "" && !path.IsAbs(r.Dir):
		return errs.New(errs.Invalid, "working directory %.100q is not absolute", r.Dir)
	case slices.ContainsFunc(slices.Concat(r.Command, r.Env, []string{r.User, r.Dir}), hasNUL):
		return errs.New(errs.Invalid, "an argument or a variable has a NUL byte")
	case slices.ContainsFunc(r.Env, func(v string) bool { return strings.Index(v, "=") < 1 }):
		return errs.New(errs.Invalid, "a variable is not of the form KEY=value")
	}
	return nil
}

// Program returns the program of a command, for others to read. It leaves out what may be secret if a whole command
// line, or a variable, was given in the program's place.
func (r ExecRequest) Program() string {
	if len(r.Command) == 0 {
		return ""
	}
	name := r.Command[0]
	if i := strings.IndexFunc(name, func(c rune) bool { return c <= ' ' || c == '=' }); i >= 0 {
		name = name[:i]
	}
	return strings.ToValidUTF8(name[:min(len(name), 255)], "")
}
