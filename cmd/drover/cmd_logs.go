package main

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"time"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

var pageLogs = page{
	use:   "logs WORKLOAD",
	short: "print a workload's output",
	long: `Prints a workload's standard output and standard error, including what it wrote on earlier hosts and before restarts.

--follow prints new output until the workload ends or you press ctrl-C, and continues across moves and restarts without a gap. After a recovery it prints a notice and continues from the restore point.`,
	example: `drover logs web -n 20
drover logs web --since 10m
drover logs web -f --stream stderr`,
	exits: exits{errs.NotFound: "there is no such workload"},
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
			defer func() { err = errors.Join(err, lines.flush()) }()
			w = lines
		} else if a.terminal {
			shown := &render.OutputWriter{To: a.out}
			defer func() { err = errors.Join(err, shown.Flush()) }()
			w = shown
		}
		if !opts.Follow {
			return c.Logs(ctx, name, opts, w)
		}
		if err = a.followLogs(ctx, c, name, opts, w); ctx.Err() != nil {
			return nil // ctrl-C is how following ends
		}
		return err
	})
	flags := cmd.Flags()
	flags.BoolVarP(&opts.Follow, "follow", "f", false, "keep printing new output")
	flags.IntVarP(&opts.Tail, "tail", "n", 0, "number of lines to print from the end (default: all)")
	flags.StringVar(&since, "since", "", "print only output since this time: 10m, 15:04 or 2026-01-02 15:04")
	flags.StringVar(&opts.Stream, "stream", "", "stdout or stderr only")
	return cmd
}

// jsonLines turns output into one object a line.
type jsonLines struct {
	out  *json.Encoder
	rest []byte
}

type logLine struct {
	Line string `json:"line"`
}

func (j *jsonLines) Write(p []byte) (int, error) {
	j.rest = append(j.rest, p...)
	for {
		line, rest, ok := bytes.Cut(j.rest, []byte("\n"))
		if !ok {
			return len(p), nil
		}
		if err := j.out.Encode(logLine{string(line)}); err != nil {
			return 0, err
		}
		j.rest = rest
	}
}

// flush prints a last line that has no newline.
func (j *jsonLines) flush() error {
	if len(j.rest) == 0 {
		return nil
	}
	return j.out.Encode(logLine{string(j.rest)})
}
