package keeper

import (
	"context"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// Pid returns the keeper's pid. Its engine restores the tree in that process's mount namespace.
func (c *Client) Pid(ctx context.Context) (int, error) {
	conn, _, err := c.connect(ctx)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	raw, err := conn.SyscallConn()
	if err != nil {
		return 0, err
	}
	var peer *unix.Ucred
	var failed error
	err = raw.Control(func(fd uintptr) {
		peer, failed = unix.GetsockoptUcred(int(fd), unix.SOL_SOCKET, unix.SO_PEERCRED)
	})
	if err == nil {
		err = failed
	}
	if err != nil {
		return 0, errs.New(errs.Failed, "find the keeper in %s: %w", c.Dir, err)
	}
	return int(peer.Pid), nil
}
