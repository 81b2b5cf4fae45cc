package main

import (
	"context"
	"fmt"
	"io"
	"log/slog"

	"github.com/spf13/cobra"

	"drover/client"
	"drover/configs"
	"drover/coordinator/api"
	"drover/views"
)

// watchCluster runs f until ctrl-C, for a command that outlasts outages of the cluster. It fails at once for a wrong
// key or configuration, and only warns if no coordinator answers.
func (a *app) watchCluster(cmd *cobra.Command, f func(context.Context, *views.Cluster, configs.Client) error) error {
	ctx, stop := interruptible(cmd.Context())
	defer stop()
	cfg, err := client.LoadConfig(a.config, cmd.Flags())
	if err != nil {
		return err
	}
	finder, err := client.Open(cfg)
	if err != nil {
		return err
	}
	defer finder.Close()
	c := &views.Cluster{Finder: finder}
	switch _, err := c.Overview(ctx, api.OverviewQuery{Rows: 1}); {
	case ctx.Err() != nil:
		return ctx.Err()
	case err != nil && !client.Transient(err):
		return err
	case err != nil:
		a.Say("warning: %v", err)
	}
	return f(ctx, c, cfg)
}

// watchLog returns the log of such a command.
func (a *app) watchLog() *slog.Logger {
	if a.json {
		return slog.New(slog.NewJSONHandler(a.err, nil))
	}
	return slog.New(slog.NewTextHandler(a.err, nil))
}

// urlView says where a command serves.
type urlView struct {
	URL string `json:"url"`
}

func (v urlView) WriteText(w io.Writer) { fmt.Fprintln(w, v.URL) }
