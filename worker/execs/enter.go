package execs

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"os/exec"
	"os/signal"
	"runtime"
	"strings"
	"syscall"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/filecopy"
)

// The exit codes of a command that has not started, as in a shell.
const (
	cannotExecute = 126
	notFound      = 127
)

// Enter is the main function of `drover keeper enter`, which enters a tree and then becomes the command or does the copy.
func Enter() int {
	runtime.LockOSThread() // namespaces and capabilities are per thread
	planFile := os.NewFile(planFD, "plan")
	p, err := readPlan(planFile)
	planFile.Close()
	if err == nil {
		err = p.enter()
	}
	switch {
	case err != nil:
		return report(0, errs.New(errs.KindOf(err), "enter service %s: %w", p.Workload, err))
	case p.Copy != nil:
		return report(0, p.copy())
	}
	return report(p.execute())
}

// enter gives this thread the tree's namespaces, root, limits and credentials.
func (p plan) enter() error {
	if err := unix.Prctl(unix.PR_SET_DUMPABLE, 0, 0, 0, 0); err != nil {
		return err
	}
	// The tree may have a lower score than this worker can give, and then the command keeps the worker's.
	_ = os.WriteFile("/proc/self/oom_score_adj", []byte(p.OOMScore), 0)
	unix.Umask(p.Umask)
	if err := changeRoot(); err != nil { // for all threads, so that no link in /proc leads to the host's root
		return err
	}
	if p.Copy == nil {
		if err := unix.Unshare(unix.CLONE_FS); err != nil {
			return os.NewSyscallError("unshare", err)
		}
		if err := unix.Setns(treeFD, unix.CLONE_NEWNS|unix.CLONE_NEWNET|unix.CLONE_NEWIPC|unix.CLONE_NEWUTS); err != nil {
			return os.NewSyscallError("setns", err)
		}
		if err := changeRoot(); err != nil { // setns has led to the namespace's root, which may be above the tree's
			return err
		}
		if err := unix.Fchdir(dirFD); err != nil {
			return os.NewSyscallError("fchdir", err)
		}
		p.setRlimits()
	}
	unix.CloseOnExec(resultFD)
	if err := errors.Join(unix.Close(treeFD), unix.Close(rootFD), unix.Close(dirFD), p.dropPrivileges()); err != nil || p.Dir == "" {
		return err
	}
	return errs.WrapAs(errs.NotFound, unix.Chdir(p.Dir), "working directory %s cannot be entered", p.Dir)
}

func changeRoot() error {
	if err := unix.Fchdir(rootFD); err != nil {
		return os.NewSyscallError("fchdir", err)
	}
	return os.NewSyscallError("chroot", unix.Chroot("."))
}

// setRlimits sets the tree's limits, or this worker's where those are lower and it may not raise them.
func (p plan) setRlimits() {
	for resource, limit := range p.Rlimits {
		var own unix.Rlimit
		if unix.Setrlimit(resource, &limit) != nil && unix.Getrlimit(resource, &own) == nil {
			_ = unix.Setrlimit(resource, &unix.Rlimit{Cur: min(limit.Cur, own.Max), Max: own.Max})
		}
	}
}

// dropPrivileges takes the plan's user and capabilities.
func (p plan) dropPrivileges() error {
	const all = 64
	for c := range uintptr(all) {
		if p.Bounding&(1<<c) != 0 {
			continue
		}
		if err := unix.Prctl(unix.PR_CAPBSET_DROP, c, 0, 0, 0); err != nil && !errors.Is(err, unix.EINVAL) { // EINVAL: the kernel has no such capability
			return fmt.Errorf("drop capability %d: %w", c, err)
		}
	}
	if err := errors.Join(unix.Prctl(unix.PR_SET_KEEPCAPS, 1, 0, 0, 0), syscall.Setgroups(p.GIDs), syscall.Setgid(p.GID), syscall.Setuid(p.UID)); err != nil {
		return fmt.Errorf("become user %d:%d: %w", p.UID, p.GID, err)
	}
	head, sets := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}, [2]unix.CapUserData{}
	if err := unix.Capget(&head, &sets[0]); err != nil {
		return os.NewSyscallError("capget", err)
	}
	ambient := p.Ambient & p.Bounding & (uint64(sets[1].Permitted)<<32 | uint64(sets[0].Permitted))
	keep := ambient
	if p.UID == 0 {
		keep = p.Bounding
	}
	for i := range sets {
		kept := sets[i].Permitted & uint32(keep>>(32*i))
		sets[i] = unix.CapUserData{Effective: kept, Permitted: kept, Inheritable: uint32(ambient >> (32 * i))}
	}
	err := os.NewSyscallError("capset", unix.Capset(&head, &sets[0]))
	for c := range uintptr(all) {
		if err == nil && ambient&(1<<c) != 0 {
			err = unix.Prctl(unix.PR_CAP_AMBIENT, unix.PR_CAP_AMBIENT_RAISE, c, 0, 0)
		}
	}
	if err == nil && p.NoNewPrivs {
		err = unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0)
	}
	return err
}

// execute becomes the command. It returns only if that fails.
func (p plan) execute() (int, error) {
	var search string
	for _, v := range p.Env {
		if value, is := strings.CutPrefix(v, "PATH="); is {
			search = value
		}
	}
	name, err := p.Command[0], os.Setenv("PATH", search)
	if err == nil && !strings.Contains(name, "/") {
		if name, err = exec.LookPath(name); errors.Is(err, exec.ErrDot) {
			err = nil
		}
	}
	if err == nil {
		err = syscall.Exec(name, p.Command, p.Env)
	}
	if errors.Is(err, exec.ErrNotFound) || errors.Is(err, fs.ErrNotExist) {
		return notFound, errs.New(errs.NotFound, "service %s has no program %.100q, or not its interpreter", p.Workload, p.Command[0]).
			WithNext("it is looked up in the service's root, with PATH=%s; give each argument as a word of its own", search)
	}
	return cannotExecute, errs.New(errs.Refused, "cannot execute %.100q in service %s: %w", p.Command[0], p.Workload, err)
}

// copy packs or unpacks files.
func (p plan) copy() (err error) {
	skipped := func(name string) {
		fmt.Fprintf(os.Stderr, "note: %q is left out: it is no file, directory or link\n", name)
	}
	if c := p.Copy; c.In {
		signal.Ignore(unix.SIGHUP) // a hang-up also closes the input, and Unpack then cleans up
		_, err = filecopy.Unpack(os.Stdin, c.Path, filecopy.Unpacking{Top: c.Top, Owners: c.Owners, FollowDest: true, Skipped: skipped})
	} else {
		_, err = filecopy.Pack(os.Stdout, c.Path, filecopy.Packing{Follow: c.Follow, Skipped: skipped})
	}
	if err == nil {
		return nil
	}
	failed := errs.New(errs.KindOf(err), "service %s: %w", p.Workload, err)
	switch {
	case errors.Is(err, fs.ErrPermission) && p.UID != 0:
		return failed.WithNext("the copy runs as user %d there; --user root has more rights", p.UID)
	case errors.Is(err, fs.ErrNotExist):
		return failed.WithNext("paths and symbolic links begin at the service's own root; drover exec %s -- ls / shows that", p.Workload)
	}
	return failed
}
