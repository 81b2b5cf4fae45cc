package cgroup

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/freezer"
	"drover/internal/linux/osfile"
	"drover/internal/wait"
)

// Group is the absolute path of a cgroup v2 directory.
type Group string

// For returns a workload's group in the hierarchy at mount.
func For(mount, name string) Group { return Group(filepath.Join(mount, "drover", name)) }

// Make creates the group and its parents, unless they exist.
func (g Group) Make() error {
	err := os.MkdirAll(string(g), 0o755)
	return errs.WrapAs(errs.Failed, err, "make cgroup %s", g)
}

// Exists reports whether the group's directory is there.
func (g Group) Exists() bool {
	_, err := os.Stat(string(g))
	return err == nil
}

// Populated reports whether the group or one below it has a process.
func (g Group) Populated() bool {
	v, err := g.event("populated")
	return err == nil && v == "1"
}

// Empty reports whether the group is known to have no process. Unlike !Populated, it is false after a read error.
func (g Group) Empty() bool {
	v, err := g.event("populated")
	return gone(err) == nil && v != "1"
}

// Pids lists the processes of the group and of the groups below it, in no order. A group that is gone has none. A
// process that the caller's pid namespace cannot see is listed as 0.
func (g Group) Pids() ([]int, error) {
	var pids []int
	err := filepath.WalkDir(string(g), func(p string, d fs.DirEntry, err error) error {
		if err != nil || !d.IsDir() {
			return gone(err)
		}
		b, err := os.ReadFile(filepath.Join(p, "cgroup.procs"))
		for field := range strings.FieldsSeq(string(b)) {
			if n, err := strconv.Atoi(field); err == nil {
				pids = append(pids, n)
			}
		}
		return gone(err)
	})
	if err != nil {
		return nil, errs.New(errs.Failed, "list the processes of cgroup %s: %w", g, err)
	}
	return pids, nil
}

// gone ignores the errors caused by a group that has been removed.
func gone(err error) error {
	return errs.Except(err, fs.ErrNotExist, unix.ENODEV)
}

// Move puts a process, all its threads included, into the group.
func (g Group) Move(pid int) error {
	err := g.write("cgroup.procs", strconv.Itoa(pid))
	return errs.WrapAs(errs.Failed, err, "move process %d into cgroup %s", pid, g)
}

// Freeze stops every process of the group and returns when none runs. It is idempotent.
func (g Group) Freeze(ctx context.Context) error {
	if err := freezer.Hold(string(g)); err != nil {
		return errs.New(errs.Failed, "freeze cgroup %s: %w", g, err)
	}
	err := g.await(ctx, "frozen", "1")
	return errs.Wrap(err, "cgroup %s did not freeze", g)
}

// Thaw lets the group's processes run. It is idempotent; a group that is gone is not an error.
func (g Group) Thaw(ctx context.Context) error {
	if err := freezer.Release(string(g)); err != nil {
		if gone(err) == nil {
			return nil
		}
		return errs.New(errs.Failed, "thaw cgroup %s: %w", g, err)
	}
	if _, leased := freezer.Left(string(g)); leased { // it runs when its lease allows
		return nil
	}
	err := g.await(ctx, "frozen", "0")
	return errs.Wrap(err, "cgroup %s did not thaw", g)
}

// Refreeze freezes a group that should be frozen and is not, and reports whether it had to. A group whose processes
// were thawed only to die does not count.
func (g Group) Refreeze(ctx context.Context) (thawed bool, err error) {
	request, err := os.ReadFile(filepath.Join(string(g), "cgroup.freeze"))
	if err != nil || strings.TrimSpace(string(request)) != "0" || !g.Populated() {
		return false, gone(err)
	}
	err = g.Freeze(ctx)
	return !g.Empty(), err
}

// Frozen reports whether every process of the group is frozen now.
func (g Group) Frozen() bool {
	v, err := g.event("frozen")
	return err == nil && v == "1"
}

// Kill sends SIGKILL to every process in the group, including frozen and stopped ones, and waits until only zombies
// remain. It is idempotent, and a missing group is not an error.
func (g Group) Kill(ctx context.Context) error {
	err := g.write("cgroup.kill", "1")
	switch {
	case gone(err) == nil && err != nil && !g.Exists():
		return nil
	case err != nil: // kernels before 5.14 have no cgroup.kill
		if err := g.killEach(ctx); err != nil {
			return err
		}
	}
	err = g.await(ctx, "populated", "0")
	return errs.Wrap(err, "cgroup %s still has processes after SIGKILL", g)
}

// killEach freezes the group, so that nothing forks meanwhile, and kills its processes one by one.
func (g Group) killEach(ctx context.Context) error {
	if err := g.Freeze(ctx); err != nil {
		return err
	}
	pids, err := g.Pids()
	if err != nil {
		return err
	}
	for _, pid := range pids {
		if pid > 0 {
			_ = unix.Kill(pid, unix.SIGKILL) // fails only for one that is gone
		}
	}
	return g.Thaw(ctx)
}

// Remove removes the group and its subgroups, retrying until they are empty or ctx is done. Zombies may delay it
// briefly. A missing group is not an error.
func (g Group) Remove(ctx context.Context) error {
	for {
		err := g.removeNow()
		if err == nil || ctx.Err() != nil {
			return err
		}
		wait.Sleep(ctx, 5*time.Millisecond)
	}
}

func (g Group) removeNow() error {
	var dirs []string
	_ = filepath.WalkDir(string(g), func(p string, d fs.DirEntry, err error) error {
		if err == nil && d.IsDir() {
			dirs = append(dirs, p)
		}
		return nil
	})
	for i := len(dirs) - 1; i >= 0; i-- {
		if err := unix.Rmdir(dirs[i]); err != nil && gone(err) != nil {
			return errs.New(errs.Conflict, "remove cgroup %s: %w", dirs[i], err).WithNext("see which processes hold it: cat %s/cgroup.procs", dirs[i])
		}
	}
	return nil
}

func (g Group) write(file, value string) error {
	return osfile.Set(filepath.Join(string(g), file), value)
}
