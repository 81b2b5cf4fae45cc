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
