package criu

import (
	"bytes"
	"context"
	"errors"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/checkpoint-restore/go-criu/v8/rpc"
	"github.com/moby/sys/mountinfo"
	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/engine/inject"
	"drover/engine/taskstate"
	"drover/internal/errs"
	"drover/internal/linux/bpf"
	"drover/internal/linux/mqueue"
	"drover/internal/linux/proc"
)

// CRIU cannot rebuild the sandbox of a hardened service. So it works inside: in the tree's own for a dump, and in one
// that the target's manager has made for a restore (confiner.go). It starts on the host, because the sandbox may hide it or
// forbid executing it, and an injector then moves it.

// sandboxKinds are the namespaces that CRIU always enters.
const sandboxKinds = unix.CLONE_NEWNS | unix.CLONE_NEWUTS | unix.CLONE_NEWCGROUP

// started waits until CRIU has answered once. It is then no script any more, and has its libraries.
func (s *swrk) started(ctx context.Context) error {
	resp, err := s.talk(ctx, &rpc.CriuReq{Type: rpc.CriuReqType_VERSION.Enum(), KeepOpen: new(true)}, goOn)
	if err != nil || !resp.GetSuccess() {
		return errors.New("CRIU does not start: " + s.whyNoAnswer(resp, err))
	}
	return nil
}

// enter moves a CRIU that has started, and has had no request yet, into namespaces.
func (s *swrk) enter(ctx context.Context, i *inject.Injector, into inject.Namespaces) error {
	return withPidfd(s.cmd.Process.Pid, func(pid, pidfd int) error { return i.Enter(ctx, pid, pidfd, into) })
}

func withPidfd(pid int, f func(pid, pidfd int) error) error {
	pidfd, err := unix.PidfdOpen(pid, 0)
	if err != nil {
		return err
	}
	defer unix.Close(pidfd)
	return f(pid, pidfd)
}

// confine finds what a service manager has done to a running tree, and moves the CRIU that is to dump it into its
// sandbox. It adds the files that CRIU would not find there to opts.
func (e *Engine) confine(ctx context.Context, s *swrk, t engine.Tree, o engine.Options, opts *rpc.CriuOpts) (c image.Confinement, err error) {
	known, asked := e.denied.Load(t)
	asked = asked || taskstate.Available() == nil // see saveTaskState
	if c.DenyWriteExec, _ = known.(int); !o.FromInside() && (asked || !o.Service || e.injector == nil || !inject.Supported) {
		return c, nil
	}
	defer func() { err = errs.Wrap(err, "dump pid %d as the service that it is", t.Pid) }()
	injector, err := e.startInjector()
	if err != nil {
		return c, err
	}
	defer injector.Close()
	if !asked {
		err := withPidfd(t.Pid, func(pid, pidfd int) (err error) {
			c.DenyWriteExec, err = injector.DenyWriteExec(ctx, pid, pidfd, 0)
			return err
		})
		if err != nil && !errors.Is(err, inject.ErrForeign) {
			return c, err
		}
		e.denied.Store(t, c.DenyWriteExec)
	}
	if !o.FromInside() {
		return c, nil
	}
	into := inject.Namespaces{Of: t.Pid, Kinds: sandboxKinds}
	if c.Users, err = usersOf(t.Pid); err != nil {
		return c, err
	}
	if c.Users != nil { // CRIU dumps no namespace that the user namespace does not own
		into.Kinds |= unix.CLONE_NEWTIME | unix.CLONE_NEWIPC
		if err := noOwnSystemV(t.Pid); err != nil {
			return c, err
		}
	}
	if c.Outside, err = outsideFiles(t); err != nil {
		return c, err
	}
	opts.External = append(opts.External, slices.Sorted(maps.Keys(c.Outside))...)
	e.noteKernel(ctx) // in the sandbox it would find less
	if err := s.started(ctx); err != nil {
		return c, err
	}
	if c.Users != nil {
		if err := skipFunction(s.cmd.Process.Pid, dumpsFormats); err != nil {
			return c, errs.New(errs.Failed, "keep CRIU from mounting binfmt_misc: %w", err).WithNext("set PrivateUsers=no in its unit")
		}
	}
	if o.PidNS {
		useImages, err := s.openImages(ctx, injector)
		if err != nil {
			return c, err
		}
		useImages(opts)
		opts.Pid = new(int32(proc.InnerPid(t.Pid)))
	}
	return c, s.enter(ctx, injector, into)
}

// usersOf describes the user namespace of a process. It returns nil if that is this one's.
func usersOf(pid int) (*image.Users, error) {
	if proc.Namespace(pid, "user") == proc.Namespace(os.Getpid(), "user") {
		return nil, nil //nolint:nilnil // see above
	}
	uids, err1 := os.ReadFile(proc.Path(pid, "uid_map"))
	gids, err2 := os.ReadFile(proc.Path(pid, "gid_map"))
	u := &image.Users{Maps: strings.Join(strings.Fields(string(uids)+" and "+string(gids)), " ")}
	for _, word := range proc.Status(pid).Words("Groups") {
		g, _ := strconv.ParseUint(word, 10, 32) // digits
		u.Groups = append(u.Groups, uint32(g))
	}
	return u, errors.Join(err1, err2)
}

// noOwnSystemV fails if a process has an IPC namespace of its own with System V objects, which CRIU would leave behind.
func noOwnSystemV(pid int) error {
	if proc.Namespace(pid, "ipc") == proc.Namespace(os.Getpid(), "ipc") {
		return nil
	}
	ns, err := os.Open(proc.Path(pid, "ns/ipc"))
	if err != nil {
		return err
	}
	defer ns.Close()
	err = onDoomedThread([]func() error{
		func() error { return unix.Setns(int(ns.Fd()), unix.CLONE_NEWIPC) },
		func() error { _, err := readNamespaces(); return err },
	})
	if errors.Is(err, errSystemV) {
		return errs.New(errs.Refused, "%w in a user namespace: %w", err, engine.ErrUnsupported).WithNext("set PrivateUsers=no in its unit")
	}
	return err
}

// outsideFiles returns the paths of a tree's open files whose mounts it does not see, by their image.ExternalFile.
func outsideFiles(t engine.Tree) (map[string][]byte, error) {
	text, err := os.ReadFile(proc.Path(t.Pid, "mountinfo"))
	if err != nil {
		return nil, err
	}
	table, err := mountinfo.GetMountsFromReader(bytes.NewReader(text), nil)
	if err != nil {
		return nil, err
	}
	all := map[string][]byte{}
	for d := range bpf.NotConnections(proc.Tree(t.Pid, t.Cgroup)...) {
		path := d.Target()
		if !strings.HasPrefix(path, "/") || strings.HasSuffix(path, " (deleted)") || mqueue.IsQueue(d) {
			continue
		}
		var st unix.Statx_t
		err := unix.Statx(unix.AT_FDCWD, d.Path(), unix.AT_STATX_DONT_SYNC, unix.STATX_MNT_ID|unix.STATX_INO, &st)
		if err != nil || slices.ContainsFunc(table, func(m *mountinfo.Info) bool { return uint64(m.ID) == st.Mnt_id }) {
			continue // it has been closed, or is inside
		}
		all[image.ExternalFile(st.Mnt_id, st.Ino)] = []byte(path)
		for _, m := range table { // CRIU puts one of these in the place of an overlay that it does not know
			if m.FSType == "overlay" && !strings.HasPrefix(path, "/dev/") {
				all[image.ExternalFile(uint64(m.ID), st.Ino)] = []byte(path)
			}
		}
	}
	return all, nil
}
