package criu

import (
	"context"
	"encoding/binary"
	"errors"

	"github.com/checkpoint-restore/go-criu/v8/rpc"
	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/engine/inject"
	"drover/internal/errs"
)

// giveSemaphores makes a CRIU that waits for its request create the tree's semaphores, and returns their keys. It was
// started before the images said how many there are.
func (e *Engine) giveSemaphores(ctx context.Context, criu int, all []image.Eventfd) (inherit []*rpc.InheritFd, err error) {
	if len(all) == 0 {
		return nil, nil
	}
	defer func() {
		if err != nil {
			err = errs.New(errs.Failed, "restore: make its eventfd semaphores: %w", err)
		}
	}()
	injector, err := e.startInjector()
	if err != nil {
		return nil, err
	}
	defer injector.Close()
	pidfd, err := unix.PidfdOpen(criu, 0)
	if err != nil {
		return nil, err
	}
	defer unix.Close(pidfd)
	for _, s := range all {
		fd, err := injector.Semaphore(ctx, criu, pidfd)
		for try := 0; try < 10 && (errors.Is(err, unix.ESRCH) || errors.Is(err, inject.ErrEntry)); try++ { // a script may be executing CRIU just now
			fd, err = injector.Semaphore(ctx, criu, pidfd)
		}
		if err != nil {
			return nil, err
		}
		inherit = append(inherit, &rpc.InheritFd{Key: new(s.Key()), Fd: new(int32(fd))})
	}
	return inherit, nil
}

// finishSemaphore gives a new semaphore its count and its flags.
func finishSemaphore(fd int, s image.Eventfd) error {
	if _, err := unix.Write(fd, binary.NativeEndian.AppendUint64(nil, s.Count)); err != nil {
		return err
	}
	return unix.SetNonblock(fd, s.Flags&unix.O_NONBLOCK != 0)
}
