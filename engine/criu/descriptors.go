package criu

import (
	"context"
	"slices"

	"github.com/checkpoint-restore/go-criu/v8/rpc"
	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
)

// ownPidfd is the key under which CRIU has a pidfd of this process.
const ownPidfd = "drover-engine"

// passDescriptors gives a CRIU that waits for its request the unix connections that did not exist when it started, and returns
// them as options for --inherit-fd. given are the files that CRIU was started with.
func (r *restore) passDescriptors(ctx context.Context, given []*rpc.InheritFd) (inherit []*rpc.InheritFd, err error) {
	var ofUsers []*rpc.InheritFd
	offered, err := r.repairs.ofUsers.connect(r.s.cmd.Process.Pid)
	if err == nil {
		ofUsers, err = r.borrow(ctx, given, ownPidfd, offered)
	}
	if err != nil {
		return nil, errs.WrapAs(errs.Failed, err, "restore: connect its unix sockets as their users")
	}
	if offered, err = image.ReadPassedFDs(osfile.Path(r.s.images, ".")); err == nil {
		inherit, err = r.borrow(ctx, given, engine.Lender, offered)
	}
	return append(inherit, ofUsers...), errs.WrapAs(errs.Failed, err, "restore: give it its connections with the rest of its set")
}

// borrow copies descriptors into CRIU from the process whose pidfd it was given under the key holder, if it has one.
func (r *restore) borrow(ctx context.Context, given []*rpc.InheritFd, holder string, offered map[string]int) (inherit []*rpc.InheritFd, err error) {
	at := slices.IndexFunc(given, func(f *rpc.InheritFd) bool { return f.GetKey() == holder })
	if at < 0 || len(offered) == 0 {
		return nil, nil
	}
	err = withPidfd(r.s.cmd.Process.Pid, func(pid, pidfd int) error {
		if err := r.prepareForDescriptors(ctx, pid); err != nil {
			return err
		}
		var keys []string
		var fds []int
		for key, fd := range offered {
			keys, fds = append(keys, key), append(fds, fd)
		}
		numbers, err := r.confiner.injector.Borrow(ctx, pid, pidfd, int(given[at].GetFd()), fds)
		for i, number := range numbers {
			inherit = append(inherit, &rpc.InheritFd{Key: &keys[i], Fd: new(int32(number))})
		}
		return err
	})
	return inherit, err
}

// prepareForDescriptors waits until CRIU runs, and lets it open as many files as it would allow itself later.
func (r *restore) prepareForDescriptors(ctx context.Context, criu int) error {
	if err := r.confiner.startInjector(); err != nil {
		return err
	}
	if err := r.s.started(ctx); err != nil {
		return err
	}
	var files unix.Rlimit
	if err := unix.Prlimit(criu, unix.RLIMIT_NOFILE, nil, &files); err != nil {
		return err
	}
	files.Cur = files.Max
	return unix.Prlimit(criu, unix.RLIMIT_NOFILE, &files, nil)
}
