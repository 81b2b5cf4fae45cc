package main

import (
	"cmp"
	"context"
	"io"
	"log/slog"

	"github.com/spf13/cobra"

	"drover/configs"
	"drover/internal/errs"
	"drover/views"
	"drover/views/metrics"
)

var pageMetrics = page{
	use: "metrics", short: "export the whole fleet to Prometheus",
	long: `Prints the fleet's metrics once, or with --listen serves them at /metrics until ctrl-C. A viewer's key is enough. Counters and histograms start at 0 with the command.

Scrapes are neither authenticated nor encrypted, and show the names of hosts, services and plans. Listen where only Prometheus can connect.`,
	example: `drover metrics
drover metrics --listen 127.0.0.1:7290
drover metrics --rules > drover.rules.yml
drover metrics --dashboard > drover.json`,
	exits: exits{errs.Conflict: "the port is in use"},
}

// fileView is a file in another program's format.
type fileView struct {
	Content string `json:"content"`
}

func (v fileView) WriteText(w io.Writer) { _, _ = io.WriteString(w, v.Content) }

func (a *app) cmdMetrics() *cobra.Command {
	var listen string
	var rules, dashboard bool
	cmd := a.command(pageMetrics, func(cmd *cobra.Command, _ []string) error {
		switch serves := cmd.Flags().Changed("listen"); {
		case rules && dashboard, serves && (rules || dashboard):
			return badUse(cmd, "give only one of --listen, --rules and --dashboard")
		case rules:
			return a.Show(fileView{metrics.Rules})
		case dashboard:
			return a.Show(fileView{metrics.Dashboard})
		case serves:
			return a.serveMetrics(cmd, listen)
		}
		return a.watchCluster(cmd, func(ctx context.Context, c *views.Cluster, _ configs.Client) error {
			text, err := metrics.New(c.Snapshot, slog.New(slog.DiscardHandler)).Scrape(ctx)
			return cmp.Or(a.Show(fileView{string(text)}), err)
		})
	})
	cmd.Flags().StringVar(&listen, "listen", "", "serve at this IP address and port")
	cmd.Flags().BoolVar(&rules, "rules", false, "print alert rules for Prometheus")
	cmd.Flags().BoolVar(&dashboard, "dashboard", false, "print a dashboard for Grafana")
	return cmd
}

func (a *app) serveMetrics(cmd *cobra.Command, listen string) error {
	l, err := views.Listen(listen, false)
	if err != nil {
		return err
	}
	defer l.Close()
	return a.watchCluster(cmd, func(ctx context.Context, c *views.Cluster, _ configs.Client) error {
		e := metrics.New(c.Snapshot, a.watchLog())
		_, _ = e.Scrape(ctx) // starts the counters; it logs its error
		if err := a.Show(urlView{"http://" + l.Addr().String() + "/metrics"}); err != nil {
			return err
		}
		return views.Serve(ctx, l, e.Handler())
	})
}
