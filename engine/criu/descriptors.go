package criu

import (
	"context"
	"slices"

	"github.com/checkpoint-restore/go-criu/v8/rpc"
	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/errs"
	"drover/internal/linux/image"
	"drover/internal/linux/osfile"
)

// passDescriptors copies descriptors from another process (engine.Lender) into a CRIU that waits for its request, and returns
// them as options for --inherit-fd. They are the tree's unix connections with the other members of its set, which did
// not exist when CRIU started. given are the files that CRIU was started with.
func (r *restore) passDescriptors(ctx context.Context, given []*rpc.InheritFd) (inherit []*rpc.InheritFd, err error) {
	holder := slices.IndexFunc(given, func(f *rpc.InheritFd) bool { return f.GetKey() == engine.Lender })
	if holder < 0 {
		return nil, nil
	}
	offered, err := image.ReadPassedFDs(osfile.Path(r.s.images, "."))
	if err == nil && len(offered) > 0 {
		err = withPidfd(r.s.cmd.Process.Pid, func(pid, pidfd int) error {
			if err := r.prepareForDescriptors(ctx, pid); err != nil {
				return err
			}
			var keys []string
			var fds []int
			for key, fd := range offered {
				keys, fds = append(keys, key), append(fds, fd)
			}
			numbers, err := r.confiner.injector.Borrow(ctx, pid, pidfd, int(given[holder].GetFd()), fds)
			for i, number := range numbers {
				inherit = append(inherit, &rpc.InheritFd{Key: &keys[i], Fd: new(int32(number))})
			}
			return err
		})
	}
	return inherit, errs.WrapAs(errs.Failed, err, "restore: give it its connections with the rest of its set")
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
