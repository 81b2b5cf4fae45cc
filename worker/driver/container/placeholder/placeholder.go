// Package placeholder lets containerd's shim manage a restored tree.
//
// The shim learns a container's pid when `runc create` returns, and waits for that pid ever after. So runc creates the
// container as usual. Its first process, the placeholder, is never started, and CRIU restores the tree at the
// placeholder's pid.
//
// A container that is to get a tree names drover's Runtime, and a Dir in its Annotation. While that directory exists,
// the calls of runc go to Main. Afterwards two short scripts pass them to runc, so the container does not need drover.
//
// This file is the worker's side, wrapper.go takes the place of runc, and subreaper.go is the parent of the placeholder
// and of CRIU. pod.go has what differs for a pod, and probe_responder.go answers the probes of a pod that is leaving.
package placeholder

import (
	"bytes"
	"context"
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/wait"
)

const (
	// Runtime is the name under which containerd finds shimPath.
	Runtime = "io.containerd.drover.v2"
	// Annotation has the path of a container's Dir.
	Annotation = "drover.seat"
	// Name is the argv[0] under which drover's executable acts as the wrapper of runc.
	Name = "drover-seat"
)

const (
	shimPath, runcPath = "/usr/local/bin/containerd-shim-drover-v2", "/usr/local/libexec/drover/runc"

	scriptHead = `#!/bin/sh
# Containers that drover has moved here need this file, also after drover is removed. To list them:
#   docker ps --all --quiet | xargs docker inspect --format '{{.HostConfig.Runtime}} {{.Name}}' | grep drover
`
	shimScript = scriptHead + `PATH=/usr/local/libexec/drover:$PATH exec containerd-shim-runc-v2 "$@"
`
	// The shim runs runc in the bundle. docker passes no options to a runtime that is not in daemon.json.
	runcScript = scriptHead + `PATH=${PATH#*:}
if grep -qs '"cgroupsPath":"[^"/]*:' config.json; then set -- --systemd-cgroup "$@"; fi
seat=$(sed -n 's/.*[{,]"drover\.seat":"\([^"]*\)".*/\1/p' config.json 2>/dev/null)
if [ -d "$seat" ]; then exec "$seat/drover-seat" "$seat" "$@"; fi
exec runc "$@"
`
)

// install writes the two scripts, unless this host has them.
func install() error {
	for path, text := range map[string]string{shimPath: shimScript, runcPath: runcScript} {
		if has, _ := os.ReadFile(path); bytes.Equal(has, []byte(text)) {
			continue
		}
		if err := os.MkdirAll(filepath.Dir(path), 0o755); err != nil {
			return err
		}
		if err := durable.ReplaceShared(path, []byte(text), 0o755); err != nil {
			return err
		}
	}
	return nil
}

// Dir is a directory on a disk that exists from before a container is created until it has its tree. Meanwhile the
// container can be started once, and that start runs nothing.
type Dir string

// plain matches the paths that JSON leaves as they are, so that runcScript finds them.
var plain = regexp.MustCompile(`^/[\w /.,:+@=-]*$`)

// Fits reports whether a Dir may be below that path.
func Fits(path string) bool { return plain.MatchString(path) }

func (d Dir) file(name string) string { return filepath.Join(string(d), name) }

// Files of a Dir.
const (
	ticketFile = "ticket"    // the first create takes it
	lockFile   = "usher"     // the subreaper holds its lock
	placeFile  = "seat.json" // a place
	runsFile   = "runs"      // runc knows the tree
	logFile    = "usher.log"
)

// place has the pids and paths of a container with a placeholder. The subreaper writes it.
type place struct {
	Subreaper int    `json:"Usher"`
	Pid       int    `json:"Pid"`   // of the placeholder
	State     string `json:"State"` // runc's directory for the container
}

func (d Dir) place() (p place, err error) {
	err = readJSON(d.file(placeFile), &p)
	return p, err
}

// Prepare installs drover's runtime, and allows one start of the container, which creates the placeholder.
func (d Dir) Prepare() error {
	own, err := os.Executable()
	if err == nil {
		_, err = exec.LookPath(own)
	}
	if err == nil {
		err = errors.Join(install(), os.Symlink(own, d.file(Name)), os.WriteFile(d.file(ticketFile), nil, 0o600), durable.Sync(filepath.Dir(string(d))))
	}
	return errs.WrapAs(errs.Failed, err, "set up drover's runtime for docker")
}

// Pid returns the pid of the placeholder, which the root of the restored tree takes over.
func (d Dir) Pid() (int, error) {
	p, err := d.place()
	return p.Pid, err
}

// subreaperLives reports whether the subreaper still holds its lock.
func (d Dir) subreaperLives() bool {
	lock, err := os.Open(d.file(lockFile))
	if err != nil {
		return false
	}
	defer lock.Close()
	return errors.Is(unix.Flock(int(lock.Fd()), unix.LOCK_SH|unix.LOCK_NB), unix.EWOULDBLOCK)
}

// Await waits until the subreaper has ended, if there is one.
func (d Dir) Await(ctx context.Context) error {
	if !wait.Until(ctx, 5*time.Millisecond, func() bool { return !d.subreaperLives() }) {
		return errs.New(errs.Timeout, "the process that waits for the container's program has not ended").WithNext("see who has %s open", d.file(lockFile))
	}
	return nil
}

// Settle makes sure that runc's state names the restored tree, even if the subreaper has died before it could write
// that. It does nothing if the directory is gone.
func (d Dir) Settle(ctx context.Context) error {
	if err := d.Await(ctx); err != nil || d.runs() {
		return err
	}
	p, err := d.place()
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err == nil {
		err = d.tellRunc(p)
	}
	return errs.WrapAs(errs.Failed, err, "give runc the container's program")
}

func (d Dir) runs() bool { return unix.Access(d.file(runsFile), unix.F_OK) == nil }
