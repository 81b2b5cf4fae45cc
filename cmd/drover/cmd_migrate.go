package main

import (
	"context"
	"errors"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

var pageMigrate = page{
	use:   "migrate SERVICE",
	short: "move a running service to another host",
	long: `Moves a running service to another host, with its set. The doctor checks the move first. Memory and files are copied while the service runs. It is paused only for the last changes, and the command prints how long that took. If the move fails, the service goes on where it was.

SERVICE may be the name of a set. ctrl-C offers to abort.`,
	more: `Memory and files are copied in rounds. When the predicted pause fits --downtime, the service is frozen, the rest is sent, and the target rebuilds the service without starting it. The coordinators then record one verdict: the target starts, or the source resumes.

The command shows progress, and then the measured pause. --verbose adds tables of the phases and rounds.

ctrl-C offers to abort and waits for the rollback; without a terminal it aborts at once. A second ctrl-C exits, and the cluster finishes on its own.

Services that talk over loopback or share an address have to stay on one host. --with makes them a set: all are frozen together, their connections to each other survive, and one verdict decides for all. They get the label drover/set, so later moves, drains, protections and recoveries keep them together. The doctor refuses a move that would part such services, unless you give --alone. A set can move cold. See docs/moves.md.

--mode cold moves only the files: they are copied in rounds, the program is stopped in its own way, and the target starts it and waits until it listens. If that fails, or the program has not stopped cleanly, the source starts it again; one that refuses to stop is left running. --fallback cold does so if the doctor refuses a live move, or its dump or restore fails; in a set, only those members restart that must. See docs/moves.md.

--policy sets defaults for other flags:

    gentle     send 32 MB/s, rest between rounds, wait up to 30s for a quiet
               moment, and give up if --downtime cannot be met
    fast       use the CPU time that services leave, and exceed --downtime if
               rounds do not help
    must-move  take more CPU time, wait 5s, throttle the service by 20, 40,
               60 and 80 %, and exceed --downtime if that is not enough

Throttling ends before the freeze or when the move is abandoned.

--dry-run sends two real rounds and predicts the duration, the pause and the policy's decision. It takes about as long as the first round, and leaves nothing on the hosts or in the record.

Defaults come from the migrate section of the client configuration.`,
	usual: "to fallback leave-clients downtime with dry-run detach",
	example: `drover migrate web --to beta
drover migrate web --to beta --with shop,cache
drover migrate cache --to anywhere --downtime 100ms --strict
drover migrate cache --to beta --policy must-move --dry-run
drover migrate job --to beta --final-state stopped --source-final-state stopped`,
	exits: exits{
		errs.Failed:   "the operation failed, the service died or does not work just after its move, or ctrl-C left it to the cluster",
		errs.NotFound: "there is no such service or host",
		errs.Conflict: "the service is already moving or has exited, or the target is cordoned",
		errs.Refused:  "the doctor found a NO-GO, or the target lacks memory",
		errs.Timeout:  "a deadline passed, or the doctor is still reading files; try again",
		errs.Aborted:  "the move was rolled back; the service runs on the source",
	},
}

func (a *app) cmdMigrate() *cobra.Command {
	var to string
	var detach, dry bool
	var move moveFlags
	var set api.SetRequest
	cmd := a.command(pageMigrate, nil)
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		if to == "" {
			return badUse(cmd, "--to is missing: give a host, or anywhere")
		}
		if _, err := set.Checked(); err != nil {
			return err
		}
		if dry {
			if err := dryRunFlags(detach, cmd.Flags().Changed); err != nil {
				return err
			}
		}
		return move.check()
	}
	cmd.RunE = a.steer(func(ctx context.Context, c *cluster, args []string) error {
		name, err := c.workloadName(ctx, args[0], set.Alone)
		if err != nil {
			return err
		}
		req := api.MigrateRequest{Workload: name, To: to, Options: move.options(c.defaults), Set: setRequest(set)}
		if dry {
			return a.dryRun(ctx, c, req)
		}
		m, err := a.admit(ctx, c, req)
		if errs.KindOf(err) == errs.Invalid && move.final != finalState(migration.Stopped) {
			if w, failed := c.Workload(ctx, req.Workload); failed == nil && isAt(w, c.HostName(ctx, req.To)) && allAt(ctx, c, set.With, w.Owner) {
				a.Say("%s is on %s already", w.Name, w.Owner)
				return a.Show(render.Workload(w))
			}
		}
		if err != nil {
			return err
		}
		a.warn(m.Findings)
		a.printSetMembers(ctx, c, m)
		if detach {
			return a.Show(render.Admitted(m))
		}
		return a.follow(ctx, c, m)
	})
	flags := cmd.Flags()
	flags.StringVar(&to, "to", "", `target host, or "anywhere" to let the cluster choose; required`)
	flags.BoolVar(&detach, "detach", false, "return once the move is admitted; follow it with drover watch")
	flags.BoolVar(&dry, "dry-run", false, "copy its memory and files on trial and predict the pause; it keeps running")
	flags.StringSliceVar(&set.With, "with", nil, "service on the same host to add to its set, and move along (repeatable, or a list)")
	flags.BoolVar(&set.Alone, "alone", false, "leave behind the other services of its set, and those that it talks to")
	move.single(flags)
	move.common(flags)
	move.leaving(flags)
	return cmd
}

// isAt reports whether a workload runs on that host and is not leaving it, so that there is nothing to move.
func isAt(w api.Workload, host string) bool {
	return w.Owner == host && w.Migration == "" && w.Status.State == workload.Running
}

// admit requests a migration. After ctrl-C during the request, it is unknown whether the migration has started.
func (a *app) admit(ctx context.Context, c *cluster, req api.MigrateRequest) (api.Migration, error) {
	ctx, stop := interruptible(ctx)
	defer stop()
	m, err := c.Migrate(ctx, req)
	if errs.KindOf(err) == errs.Timeout { // usually the doctor is still reading files
		if _, failed := a.examine(ctx, c, req); failed == nil {
			m, err = c.Migrate(ctx, req)
		}
	}
	if errors.Is(err, context.Canceled) {
		return m, errs.New(errs.Failed, "interrupted before the cluster had answered").
			WithNext("drover list moves %s says whether it began", req.Workload)
	}
	return m, err
}
