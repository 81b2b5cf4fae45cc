package main

import (
	"context"
	"slices"

	"drover/client"
	"drover/configs"
	"drover/coordinator/api"
	"drover/internal/errs"
)

// cluster is a command's connection to the cluster.
type cluster struct {
	*client.Client
	defaults configs.Migrate // for moves
}

// onLost returns a client on the same connection whose watches call f when they lose their coordinator.
func (c *cluster) onLost(f func()) *client.Client {
	return &client.Client{Coordinator: c.Coordinator, Finder: c.Finder, OnLost: f}
}

// knownHost returns the name of the host that is meant by text; errs.NotFound if there is none.
func (c *cluster) knownHost(ctx context.Context, text string) (string, error) {
	name := c.HostName(ctx, text)
	hosts, err := c.Hosts(ctx)
	if err == nil && !slices.ContainsFunc(hosts, func(h api.Host) bool { return h.Name == name }) {
		err = errs.New(errs.NotFound, "no host is called %q", text).WithCode(errs.NoSuchHost).WithNext("drover list hosts")
	}
	return name, err
}
