package oci

import (
	"cmp"
	"fmt"
	"path"
	"slices"
	"strings"

	"github.com/moby/sys/user"
	v1 "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/worker/host/accounts"
)

// Complete fills in what a spec leaves open from the configuration of the image that was unpacked in root: command,
// user, environment and working directory. It makes the image's working directory if that is missing.
func Complete(s workload.Spec, c v1.ImageConfig, root string) (workload.Spec, error) {
	if len(s.Command) == 0 {
		s.Command = slices.Concat(c.Entrypoint, c.Cmd)
	}
	if len(s.Command) == 0 || s.Command[0] == "" {
		return s, errs.New(errs.Invalid, "image %s has no command", s.Rootfs).WithNext("put one after --")
	}
	fd, err := unix.Open(root, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return s, err
	}
	defer unix.Close(fd)
	s.Env = withDefaults(s.Env, c.Env)
	if s.User == "" && c.User != "" {
		u, err := user.GetExecUser(c.User, nil, accounts.OpenAccountFile(root, "etc/passwd"), accounts.OpenAccountFile(root, "etc/group"))
		if err != nil {
			return s, errs.New(errs.Invalid, "image %s: %.200s", s.Rootfs, err).WithNext("choose a user with --user UID:GID")
		}
		s.User, s.Env = fmt.Sprint(u.Uid, ":", u.Gid), withDefaults(s.Env, []string{"HOME=" + cmp.Or(u.Home, "/")})
	}
	if s.Dir == "" {
		s.Dir = path.Join("/", c.WorkingDir)
		l := layer{root: fd, left: &Limits{Names: unix.PathMax}}
		dir, err := l.directory(path.Join(".", s.Dir))
		if err != nil {
			return s, errs.New(errs.Invalid, "image %s: working directory %.200q: %w", s.Rootfs, s.Dir, err).
				WithNext("choose one with --dir")
		}
		unix.Close(dir)
	}
	return s, nil
}

// withDefaults adds the variables that env does not have.
func withDefaults(env, defaults []string) []string {
	return append(slices.DeleteFunc(slices.Clone(defaults), func(e string) bool {
		key, _, ok := strings.Cut(e, "=")
		return !ok || key == "" || slices.ContainsFunc(env, func(set string) bool { return strings.HasPrefix(set, key+"=") })
	}), env...)
}

// DefaultsOf returns what Complete takes from an image's configuration.
func DefaultsOf(c v1.ImageConfig) *workload.Image {
	return &workload.Image{Command: slices.Concat(c.Entrypoint, c.Cmd), Env: c.Env, User: c.User, Dir: c.WorkingDir}
}

// WithDefaults is Complete for the image that a spec has noted, if any.
func WithDefaults(s workload.Spec, root string) (workload.Spec, error) {
	if s.Resolved == nil || s.Resolved.Image == nil {
		return s, nil
	}
	i := s.Resolved.Image
	return Complete(s, v1.ImageConfig{Cmd: i.Command, Env: i.Env, User: i.User, WorkingDir: i.Dir}, root)
}
