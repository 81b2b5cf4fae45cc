package main

import (
	"context"
	"encoding/json"
	"errors"
	"io"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/operation"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

var pageLogs = page{
	use:   "logs SERVICE",
	short: "print the log of a service or set",
	long: `Prints a service's log. That of an adopted unit is its journal on the host where it runs now, and that of a container is docker's or podman's. For a service from drover run it is the standard output and standard error, also from earlier hosts and before restarts. An adopted plain process has none.

The name of a set or compose project prints the logs of all its services, each line after the service's name. Write set/NAME if a service has the same name.

--follow prints new output until the service ends or you press ctrl-C, and continues across moves and restarts. After a recovery it prints a notice and continues from the restore point.`,
	example: `drover logs web -n 20
drover logs web --since 10m
drover logs web -f --stream stderr`,
	exits: exits{errs.NotFound: "there is no such service, or it has no log"},
}

func (a *app) cmdLogs() *cobra.Command {
	var opts workerapi.LogOptions
	var since string
	cmd := a.command(pageLogs, nil)
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		switch {
		case opts.Stream != "" && opts.Stream != "stdout" && opts.Stream != "stderr":
			return badUse(cmd, "--stream %q is neither stdout nor stderr", opts.Stream)
		case opts.Tail < 0:
			return badUse(cmd, "--tail %d is negative", opts.Tail)
		}
		var err error
		if opts.Since, err = parseSince(since, time.Now()); err != nil {
			return badUse(cmd, "--since: %s", err)
		}
		return nil
	}
	cmd.RunE = a.askOne(func(ctx context.Context, c *cluster, name string) (err error) {
		w := a.out
		if a.json {
			lines := &jsonLines{out: json.NewEncoder(a.out)}
			lines.line = func(text []byte) error { return lines.out.Encode(logLine{Line: string(text)}) }
			defer func() { err = errors.Join(err, lines.flush()) }()
			w = lines
		} else if a.terminal {
			shown := &render.OutputWriter{To: a.out}
			defer func() { err = errors.Join(err, shown.Flush()) }()
			w = shown
		}
		switch set, err := operation.Find(ctx, c, name); {
		case err != nil && strings.HasPrefix(name, "set/"): // for a bare name, the call for the logs reports a failure
			return err
		case err == nil && set.Name != "":
			return a.setLogs(ctx, c, render.Set(set), opts, w)
		}
		return a.copyLogs(ctx, c, name, opts, w)
	})
	flags := cmd.Flags()
	flags.BoolVarP(&opts.Follow, "follow", "f", false, "keep printing new output")
	flags.IntVarP(&opts.Tail, "tail", "n", 0, "number of lines to print from the end (default: all)")
	flags.StringVar(&since, "since", "", "print only output since this time: 10m, 15:04 or 2026-01-02 15:04")
	flags.StringVar(&opts.Stream, "stream", "", "stdout or stderr only")
	return cmd
}

// copyLogs copies the log of one workload.
func (a *app) copyLogs(ctx context.Context, c *cluster, name string, opts workerapi.LogOptions, w io.Writer) error {
	if !opts.Follow {
		return c.Logs(ctx, name, opts, w)
	}
	if err := a.followLogs(ctx, c, name, opts, w); ctx.Err() == nil {
		return err
	}
	return nil // ctrl-C is how following ends
}

// jsonLines turns output into one object a line.
type jsonLines struct {
	lineWriter
	out *json.Encoder
}

type logLine struct {
	Line     string `json:"line"`
	Workload string `json:"workload,omitempty"` // in the log of a set
}
