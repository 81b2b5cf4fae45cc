package keeper

import (
	"context"

	"drover/internal/errs"
	"drover/internal/linux/osfile"
)

// Pid returns the keeper's pid. Its engine restores the tree in that process's mount namespace.
func (c *Client) Pid(ctx context.Context) (int, error) {
	conn, _, err := c.connect(ctx)
	if err != nil {
		return 0, err
	}
	defer conn.Close()
	peer, err := osfile.Peer(conn)
	if err != nil {
		return 0, errs.New(errs.Failed, "find the keeper in %s: %w", c.Dir, err)
	}
	return int(peer.Pid), nil
}

// Format returns the newest format that the keeper's release knows (protocol.Current).
func (c *Client) Format(ctx context.Context) (int, error) {
	conn, format, err := c.connect(ctx)
	if err != nil {
		return 0, err
	}
	return format, conn.Close()
}
