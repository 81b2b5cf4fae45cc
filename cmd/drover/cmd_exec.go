package main

import (
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"syscall"

	"github.com/spf13/cobra"
	"golang.org/x/term"

	"drover/client"
	"drover/cmd/drover/internal/render"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

var pageExec = page{
	use:   "exec SERVICE -- COMMAND [ARG...]",
	short: "run a command in a running service",
	long: `Runs COMMAND with the namespaces, root, user, environment and limits of the service. It takes the role operator. The activity records who ran which program, but not the arguments. For a shell, use drover exec -it SERVICE -- sh.

drover exits with COMMAND's exit code: 128 plus the signal's number if one ended it, 126 if it cannot be executed, and 127 if it is not found. The codes below apply if drover itself prints an error. --json changes only those errors.

COMMAND and all that it has started end when it exits, when drover is interrupted or loses its connection, and when the service ends or begins to move. See docs/services.md.`,
	example: `drover exec web -- nginx -t
drover exec -t web -- top
drover exec -i --user postgres db -- psql -h 127.0.0.1 shop < dump.sql`,
	exits: exits{
		errs.NotFound: "there is no such service, user or directory",
		errs.Conflict: "the service is not running, or is moving",
	},
}

func (a *app) cmdExec() *cobra.Command {
	var req workerapi.ExecRequest
	var vars []string
	var interactive, tty bool
	cmd := a.command(pageExec, nil)
	cmd.PreRunE = func(cmd *cobra.Command, args []string) (err error) {
		switch dash := cmd.ArgsLenAtDash(); {
		case len(args) == 0 || dash == 0:
			return badUse(cmd, "SERVICE is missing")
		case dash < 0 || dash == len(args):
			return badUse(cmd, "COMMAND is missing: it stands after --")
		case dash > 1:
			return badUse(cmd, "%q is one argument too many: the command stands after --", args[1])
		case interactive && tty && terminalOf(a.in) < 0:
			return badUse(cmd, "the input is no terminal: use -i without -t")
		}
		if req.Env, _, err = a.environment("", vars); err != nil {
			return err
		}
		req.Command = args[1:]
		return req.Validate()
	}
	cmd.RunE = a.askOne(func(ctx context.Context, c *cluster, name string) (err error) {
		s := client.Streams{Out: a.out, Err: a.err}
		if interactive {
			s.In = a.in
		}
		var done func() error
		if tty {
			done = a.attachTerminal(&req, &s)
		} else {
			done = escapeOutput(&s)
		}
		ctx, stop := signal.NotifyContext(ctx, syscall.SIGQUIT) // it would leave the terminal raw
		defer stop()
		a.code, err = client.Exec(ctx, c, name, req, s)
		if ctx.Err() != nil {
			err = ctx.Err()
		}
		return errors.Join(err, done())
	})
	flags := cmd.Flags()
	flags.BoolVarP(&interactive, "interactive", "i", false, "pass the standard input to COMMAND")
	flags.BoolVarP(&tty, "tty", "t", false, "give COMMAND a terminal")
	flags.StringVarP(&req.User, "user", "u", "", "USER[:GROUP], as names or numbers in the service's root directory (default: that of the service's first process)")
	flags.StringArrayVarP(&vars, "env", "e", nil, "environment variable as KEY=value, or KEY to copy it from your environment (repeatable)")
	flags.StringVarP(&req.Dir, "dir", "w", "", "working directory in the service's root directory (default: that of the service's first process)")
	return cmd
}

// terminalOf returns the descriptor of the first stream that is a terminal, or -1.
func terminalOf(streams ...any) int {
	for _, s := range streams {
		if f, ok := s.(*os.File); ok && isTerminal(f) {
			return int(f.Fd())
		}
	}
	return -1
}

// escapeOutput keeps a command without a terminal from steering the user's.
func escapeOutput(s *client.Streams) (flush func() error) {
	var shown []*render.OutputWriter
	for _, w := range []*io.Writer{&s.Out, &s.Err} {
		if terminalOf(*w) >= 0 {
			safe := &render.OutputWriter{To: *w}
			*w, shown = safe, append(shown, safe)
		}
	}
	return func() (err error) {
		for _, w := range shown {
			err = errors.Join(err, w.Flush())
		}
		return err
	}
}

// attachTerminal asks for a terminal like the user's, and passes on its changes. With input, the user's is raw until
// restore is called.
func (a *app) attachTerminal(req *workerapi.ExecRequest, s *client.Streams) (restore func() error) {
	own := terminalOf(a.out, a.in, a.err)
	size := func() client.TerminalSize {
		if columns, rows, err := term.GetSize(own); err == nil && columns > 0 {
			return client.TerminalSize{Rows: uint16(rows), Columns: uint16(columns)}
		}
		return client.TerminalSize{Rows: 24, Columns: 80}
	}
	unraw := func() error { return nil }
	if in := terminalOf(s.In); in >= 0 {
		s.Started = func() error { // until then ctrl-C is for drover
			before, err := term.MakeRaw(in)
			if err != nil {
				return errs.New(errs.Failed, "set up the terminal: %w", err)
			}
			unraw = func() error { return term.Restore(in, before) }
			return nil
		}
	}
	changed, sizes, over := make(chan os.Signal, 1), make(chan client.TerminalSize), make(chan struct{})
	signal.Notify(changed, syscall.SIGWINCH)
	go func() {
		for range changed {
			select {
			case sizes <- size():
			case <-over:
			}
		}
	}()
	req.Terminal, s.Sizes = new(workerapi.Terminal(size())), sizes
	if kind := os.Getenv("TERM"); kind != "" {
		req.Env = append([]string{"TERM=" + kind}, req.Env...)
	}
	return func() error {
		signal.Stop(changed)
		close(changed)
		close(over)
		return unraw()
	}
}
