package host

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/testenv/rootfs"
)

// Listed is a bed as another process sees it.
type Listed struct {
	ID    string
	Hosts []string // those that have booted at least once
	Off   []string // those of Hosts that are off now
	Alive bool     // its owner lives
}

// Name returns the name that was passed to NewBed.
func (l Listed) Name() string { return l.ID[:max(0, strings.LastIndexByte(l.ID, '-'))] }

// List returns all beds in the test bed's directory.
func List() ([]Listed, error) {
	beds, err := bedsDir()
	if err != nil {
		return nil, err
	}
	pidFiles, err := filepath.Glob(filepath.Join(beds, "*", "*", "pid"))
	if err != nil {
		return nil, err
	}
	folders, err := filepath.Glob(filepath.Join(beds, "*", "lock"))
	if err != nil {
		return nil, err
	}
	var all []Listed
	for _, lock := range folders {
		dir := filepath.Dir(lock)
		l := Listed{ID: filepath.Base(dir), Alive: held(lock)}
		for _, f := range pidFiles {
			if filepath.Dir(filepath.Dir(f)) != dir {
				continue
			}
			name := filepath.Base(filepath.Dir(f))
			l.Hosts = append(l.Hosts, name)
			if runningPid(f) == 0 {
				l.Off = append(l.Off, name)
			}
		}
		all = append(all, l)
	}
	return all, nil
}

// runningPid returns the pid in a host's pid file, or 0 if the host is off. The file outlasts a power cut and a
// shutdown, and the pid may be reused, so it counts only while that process is in the host's cgroup.
func runningPid(file string) int {
	text, err := os.ReadFile(file)
	if err != nil {
		return 0
	}
	pid, err := strconv.Atoi(string(text))
	if err != nil {
		return 0
	}
	groups, err := os.ReadFile(fmt.Sprintf("/proc/%d/cgroup", pid))
	if err != nil {
		return 0
	}
	dir := filepath.Dir(file)
	own := fmt.Sprintf("/%s/%s/", filepath.Base(filepath.Dir(dir)), filepath.Base(dir))
	if !strings.Contains(strings.ReplaceAll(string(groups), "\n", "/"), own) {
		return 0
	}
	return pid
}

func held(lock string) bool {
	f, err := openLocked(lock, 0, unix.LOCK_SH|unix.LOCK_NB)
	if err != nil {
		return errors.Is(err, unix.EWOULDBLOCK)
	}
	f.Close()
	return false
}

// Find returns a running host of another process's bed. The bed's name may omit the owner's pid. The caller can enter,
// pause and resume the host, but cannot change its link or kill it.
func Find(bed, name string) (*Host, error) {
	l, err := find(bed)
	if err != nil {
		return nil, err
	}
	groups, err := bedsGroup()
	if err != nil {
		return nil, err
	}
	dir, err := bedsDir()
	if err != nil {
		return nil, err
	}
	h := &Host{Name: name, dir: filepath.Join(dir, l.ID, name), cgroup: groups.child(l.ID).child(name)}
	if !slices.Contains(l.Hosts, name) {
		return nil, errs.New(errs.NotFound, "bed %s has no host %q", l.ID, name).WithNext("it has: %s", strings.Join(l.Hosts, ", "))
	}
	if h.pid = runningPid(h.pidFile()); h.pid == 0 {
		return nil, errs.New(errs.Unavailable, "host %s of bed %s is off", name, l.ID).
			WithNext("switch it on: `go run ./testenv/testbed power %s on %s`", bed, name)
	}
	return h, nil
}

// Down asks the process that owns a bed to close it, and returns when it has.
func Down(ctx context.Context, bed string) error {
	l, err := find(bed)
	if err != nil {
		return err
	}
	number, _, _ := strings.Cut(strings.TrimPrefix(l.ID, l.Name()+"-"), ".")
	pid, err := strconv.Atoi(number)
	if err != nil {
		return errs.New(errs.Failed, "bed %s names no owner: %w", l.ID, err)
	}
	if err := unix.Kill(pid, unix.SIGTERM); err != nil {
		return errs.New(errs.Failed, "end the owner of bed %s, process %d: %w", l.ID, pid, err)
	}
	beds, err := bedsDir()
	if err != nil {
		return err
	}
	for {
		_, err := os.Stat(filepath.Join(beds, l.ID))
		if errors.Is(err, fs.ErrNotExist) || errors.Is(unix.Kill(pid, 0), unix.ESRCH) {
			return nil
		}
		if err := pause(ctx); err != nil {
			return errs.New(errs.Timeout, "wait for bed %s to close: %w", l.ID, err)
		}
	}
}

// NameIsFree returns an error if an open bed has the name.
func NameIsFree(name string) error {
	all, err := List()
	if err != nil {
		return err
	}
	for _, l := range all {
		if l.Alive && l.Name() == name {
			return errs.New(errs.Conflict, "a bed called %s is open already", name).
				WithNext("choose another name, or close that one: `go run ./testenv/testbed down %s`", l.ID)
		}
	}
	return nil
}

// find returns the open bed with that ID, or else the only one with that name.
func find(bed string) (Listed, error) {
	all, err := List()
	if err != nil {
		return Listed{}, err
	}
	var open, named []string
	var found Listed
	for _, l := range all {
		if !l.Alive {
			continue
		}
		if l.ID == bed {
			return l, nil
		}
		open = append(open, l.ID)
		if l.Name() == bed {
			named, found = append(named, l.ID), l
		}
	}
	switch {
	case len(named) == 1:
		return found, nil
	case len(named) > 1:
		return Listed{}, errs.New(errs.Conflict, "%d open beds are called %q", len(named), bed).WithNext("give one's ID: %s", strings.Join(named, ", "))
	case len(open) > 0:
		return Listed{}, errs.New(errs.NotFound, "no bed %q is open", bed).WithNext("these are: %s", strings.Join(open, ", "))
	}
	return Listed{}, errs.New(errs.NotFound, "no bed %q is open, nor any other", bed).
		WithNext("set %s as it was for that bed, or open one: `go run ./testenv/testbed cluster %s`", rootfs.TestbedEnv, bed)
}
