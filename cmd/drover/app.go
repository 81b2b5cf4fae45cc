package main

import (
	"cmp"
	"context"
	"errors"
	"io"
	"os"
	"os/signal"
	"slices"
	"syscall"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"
	"golang.org/x/term"

	"drover/client"
	"drover/cmd/drover/internal/render"
	"drover/internal/errs"
)

// app is the state that all commands share.
type app struct {
	in       io.Reader
	out, err io.Writer
	terminal bool       // out is a terminal, so progress can be redrawn in place
	asks     bool       // the user can be prompted, and answers on in
	width    func() int // returns the terminal's width

	args    []string // the command line
	unknown string   // an unknown command whose help was requested
	code    int      // the exit code of a command that ran in a workload
	json    bool     // --json
	verbose bool     // --verbose
	config  string   // --config, "" is the verb's default
	render.Printer

	connecting []*pflag.Flag // shared by all verbs that ask the cluster, since only one of them runs
}

func newApp(in, out, err *os.File) *app {
	return &app{in: in, out: out, err: err, terminal: isTerminal(out), asks: isTerminal(in) && isTerminal(err), width: func() int { return columns(out) }}
}

func columns(f *os.File) int {
	if width, _, err := term.GetSize(int(f.Fd())); err == nil && width > 0 {
		return width
	}
	return 80
}

func isTerminal(f *os.File) bool { return term.IsTerminal(int(f.Fd())) }

// run runs one command line and returns its exit code.
func (a *app) run(ctx context.Context, args []string) int {
	root := newRoot(a)
	root.SetArgs(args)
	a.args = args
	a.Printer = a.textPrinter()
	cmd, err := root.ExecuteContextC(ctx)
	if a.unknown != "" {
		err = cmd.RunE(cmd, []string{a.unknown})
	}
	if err == nil {
		return a.code
	}
	if errs.KindOf(err) == errs.Invalid && errs.NextOf(err) == "" { // the help explains every invalid use
		err = errs.New(errs.Invalid, "%w", err).WithNext("%s --help", cmd.CommandPath())
	}
	if errors.Is(err, context.Canceled) {
		err = errs.New(errs.Failed, "interrupted")
	}
	a.json = a.json || slices.Contains(args, "--json") // a flag error may have stopped parsing before it
	a.choosePrinter()
	a.Fail(errs.Bounded(err))
	return cmp.Or(a.code, errs.KindOf(err).ExitCode())
}

// choosePrinter selects text or JSON output. Call it once the flags are parsed.
func (a *app) choosePrinter() {
	if a.json {
		a.Printer = &render.JSONPrinter{Out: a.out, Err: a.err}
	} else if a.verbose {
		a.Printer = a.textPrinter()
	}
}

func (a *app) textPrinter() render.Printer {
	return &render.TextPrinter{Out: a.out, Err: a.err, Terminal: a.terminal, Width: a.width, Verbose: a.verbose}
}

// interruptible returns a context that ends when the user or the system asks the process to stop.
func interruptible(ctx context.Context) (context.Context, context.CancelFunc) {
	ctx, cancel := context.WithCancelCause(ctx)
	signals := make(chan os.Signal, 1)
	signal.Notify(signals, os.Interrupt, syscall.SIGTERM)
	go func() {
		select {
		case s := <-signals:
			cancel(signalled{s})
		case <-ctx.Done():
		}
	}()
	return ctx, func() {
		cancel(nil)
		signal.Stop(signals)
	}
}

// signalled is the cause of an interruptible context that a signal has ended.
type signalled struct{ signal os.Signal }

func (s signalled) Error() string { return s.signal.String() + " signal received" }
func (signalled) Unwrap() error   { return context.Canceled }

// ask returns the RunE of a command that calls the cluster and exits. Ctrl-C interrupts it.
func (a *app) ask(f func(ctx context.Context, c *cluster, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error {
		ctx, stop := interruptible(cmd.Context())
		defer stop()
		return a.asking(ctx, cmd, args, f)
	}
}

// askOne works like ask, for a command whose one argument is a name.
func (a *app) askOne(f func(ctx context.Context, c *cluster, name string) error) func(*cobra.Command, []string) error {
	return a.ask(func(ctx context.Context, c *cluster, args []string) error { return f(ctx, c, args[0]) })
}

// steer returns the RunE of a command that handles ctrl-C itself.
func (a *app) steer(f func(ctx context.Context, c *cluster, args []string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, args []string) error { return a.asking(cmd.Context(), cmd, args, f) }
}

func (a *app) asking(ctx context.Context, cmd *cobra.Command, args []string, f func(context.Context, *cluster, []string) error) error {
	cfg, err := client.LoadConfig(a.config, cmd.Flags())
	if err != nil {
		return err
	}
	c, err := client.Dial(ctx, cfg)
	if err != nil {
		return err
	}
	defer c.Close()
	return f(ctx, &cluster{c, cfg.Migrate}, args)
}
