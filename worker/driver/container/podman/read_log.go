package podman

import (
	"cmp"
	"context"
	"fmt"
	"time"

	workerapi "drover/worker/api"
	"drover/worker/output"
)

// logReader is manager.Manager.Log.
func (p podmanManager) logReader(id string) output.ForeignLog {
	return func(ctx context.Context, opts workerapi.LogOptions, got func(output.ForeignLine) error) error {
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		args := []string{"container", "logs", "--timestamps", fmt.Sprint("--follow=", opts.Follow), fmt.Sprint("--tail=", cmp.Or(opts.Tail, -1))}
		if !opts.Since.IsZero() { // the start of a second, because some versions print no finer times
			args = append(args, "--since="+opts.Since.Format(time.RFC3339))
		}
		cmd := p.command(ctx, "", append(args, "--", id)...)
		pipe := cmd.StdoutPipe
		if opts.Stream == "stderr" {
			pipe = cmd.StderrPipe
		}
		out, err := pipe()
		if err != nil {
			return err
		}
		if opts.Stream == "" {
			cmd.Stderr = cmd.Stdout
		}
		if err := start(cmd); err != nil {
			return failure(cmd, err, nil)
		}
		said, err := output.ReadStamped(out, got)
		if err != nil {
			cancel()
		}
		return cmp.Or(err, failure(cmd, cmd.Wait(), said))
	}
}
