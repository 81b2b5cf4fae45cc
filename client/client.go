// Package client lets a Go program use a drover cluster. It reads the operator's configuration, finds a coordinator
// that knows the leader, and watches across elections. The command line and the views are built on it.
//
// Start with Dial. The calls are those of api.Calls; docs/reference.md shows a program in another module.
package client

import (
	"context"

	"drover/coordinator/api"
)

// Client is a connection to a cluster. Its calls go to one coordinator, which passes them on to the leader. If that
// coordinator is lost, watches continue with another one, and other calls fail with Unavailable until Reconnect.
//
// Calls accept other spellings of a host's name; see HostName. They may be made concurrently.
type Client struct {
	api.Coordinator
	Finder *Finder
	// OnLost, if set, is called by a watch that has lost its coordinator, before it looks for another.
	OnLost func()
}

// Dial connects to the cluster in cfg. If coordinators answer but none leads, it returns a *NoLeaderError.
func Dial(ctx context.Context, cfg Config) (*Client, error) {
	finder, err := Open(cfg)
	if err != nil {
		return nil, err
	}
	c := &Client{Finder: finder}
	if err := c.Reconnect(ctx); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Reconnect directs further calls to a coordinator that knows a leader. It must not run concurrently with them.
func (c *Client) Reconnect(ctx context.Context) error {
	found, err := c.Finder.Find(ctx)
	if err == nil {
		c.Coordinator = found
	}
	return err
}

// Calls returns the current coordinator, for a function or a wrapper that needs an api.Calls.
func (c *Client) Calls() api.Calls { return c.Coordinator }

// Close closes all connections to the cluster.
func (c *Client) Close() error { return c.Finder.Close() }
