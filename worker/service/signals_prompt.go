package service

import (
	"cmp"
	"context"
	"os"
	"slices"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
	"drover/worker/records"
)

// isPrompt reports whether a process is a shell that takes its commands from a terminal, as in a container that is kept
// running by `tty: true`. Such a shell ignores SIGTERM, and has no data to save.
func isPrompt(pid int) bool {
	p, err := proc.Stat(pid)
	if err != nil || p.TTY == 0 || !slices.Contains([]string{"sh", "ash", "bash", "dash", "ksh", "zsh"}, p.Comm) {
		return false
	}
	line, err := os.ReadFile(proc.Path(pid, "cmdline"))
	args := strings.Split(strings.TrimSuffix(string(line), "\x00"), "\x00")[1:]
	return err == nil && !slices.ContainsFunc(args, func(arg string) bool { return !strings.HasPrefix(arg, "-") }) // no script, and no -c
}

// hangUp is stopProgram for such a shell. It stops the programs that were started there, and then ends the shell as the
// loss of its terminal would.
func hangUp(ctx context.Context, r records.Record, shell int, overdue func() bool) (deaf bool, err error) {
	if err := stopWrapped(ctx, r, unix.SIGTERM, shell, overdue); err != nil || overdue() {
		return false, err
	}
	if err := sendToRoot(r, unix.SIGHUP); err != nil || endsSoon(ctx, r) || ctx.Err() != nil {
		return true, cmp.Or(err, ctx.Err())
	}
	return true, sendToRoot(r, unix.SIGKILL)
}
