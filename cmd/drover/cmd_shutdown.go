package main

import (
	"context"
	"time"

	"github.com/spf13/cobra"

	"drover/client"
	"drover/cmd/drover/internal/render"
	"drover/configs"
	"drover/coordinator/api"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/wait"
	"drover/transfer/link"
)

var (
	pageHostStopping = page{
		use: "stopping", short: "drain this host before it shuts down", local: true,
		long: `Cordons and drains the local host, and waits for the result. drover-drain.service runs this before a shutdown; see docs/fleets.md. The command uses the worker's key, so it needs root. The host must have the label drover/drain-at-shutdown=yes.

After --within the drain is cancelled, and moves with a verdict get one more minute.`,
		example: `drover host stopping --within 5m`,
		exits: exits{
			errs.Failed: "a service could not be moved", errs.Timeout: "the drain did not finish in time",
			errs.Refused: "the host lacks the label", errs.Unavailable: "no leader can be reached",
		},
	}
	pageHostStarted = page{
		use: "started", short: "lift the cordon of this host's last shutdown", local: true,
		long:    `Removes the cordon that drover host stopping set on the local host. Any other cordon stays. drover-drain.service runs this at boot. Use drover return to move the services back.`,
		example: `drover host started`,
		exits:   exits{errs.Refused: pageHostStopping.exits[errs.Refused], errs.Unavailable: pageHostStopping.exits[errs.Unavailable]},
	}
)

const (
	// leaderWithin is how long a shutdown waits for a leader: the whole site may be shutting down.
	leaderWithin = 15 * time.Second
	// decidedWithin is how long it waits for the moves of a cancelled drain to end.
	decidedWithin = time.Minute
)

func (a *app) cmdHostStopping() *cobra.Command {
	var limit time.Duration
	cmd := a.command(pageHostStopping, a.asWorker(func(ctx context.Context, c *cluster, host string) error {
		name, err := sayShutdown(ctx, c, api.ShutdownBegins)
		if err != nil {
			return err
		}
		inTime, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		if err := a.followPlan(inTime, c, name); err == nil || inTime.Err() == nil || ctx.Err() != nil {
			return err
		}
		ctx, cancel = context.WithTimeout(ctx, decidedWithin)
		defer cancel()
		if _, err := sayShutdown(ctx, c, api.ShutdownLate); err != nil {
			return err
		}
		_ = a.followPlan(ctx, c, name) // whatever the result, the time limit was exceeded
		return errs.New(errs.Timeout, "%s was not drained within %s", host, limit).WithNext("drover show plan/%s", name)
	}))
	cmd.PreRunE = func(cmd *cobra.Command, _ []string) error {
		if limit <= 0 {
			return badUse(cmd, "--within %s is no time", limit)
		}
		return nil
	}
	configs.DurationVar(cmd.Flags(), &limit, "within", 10*time.Minute, "time limit of the drain")
	return cmd
}

func (a *app) cmdHostStarted() *cobra.Command {
	return a.command(pageHostStarted, a.asWorker(func(ctx context.Context, c *cluster, host string) error {
		if _, err := sayShutdown(ctx, c, api.ShutdownOver); err != nil {
			return err
		}
		return a.Show(render.Confirmation{Done: "started", Name: host})
	}))
}

// asWorker runs f with a cluster client that uses the identity of this machine's worker. No coordinator is chosen yet.
func (a *app) asWorker(f func(ctx context.Context, c *cluster, host string) error) func(*cobra.Command, []string) error {
	return func(cmd *cobra.Command, _ []string) error {
		cfg, err := configs.LoadWorker(a.daemonFile(workerFile), cmd.Flags())
		if err != nil {
			return err
		}
		id, err := pki.LoadGenuine(cfg.IdentityDir())
		if err != nil {
			return notAMember(err, "run it as root, on a host that has joined")
		}
		ctx, stop := interruptible(cmd.Context())
		defer stop()
		pool := link.NewPool(id)
		defer pool.Close()
		reach := func(address string) api.Coordinator { return api.NewClient(pool.HTTP(address, pki.RoleCoordinator)) }
		return f(ctx, &cluster{Client: &client.Client{Finder: client.NewFinder(cfg.Coordinators, reach)}}, id.Name)
	}
}

// sayShutdown reports a shutdown step to a coordinator that knows a leader.
func sayShutdown(ctx context.Context, c *cluster, step api.ShutdownStep) (plan string, err error) {
	ctx, cancel := context.WithTimeout(ctx, leaderWithin)
	defer cancel()
	for {
		if err = c.Reconnect(ctx); err == nil {
			plan, err = c.Shutdown(ctx, step)
		}
		if err == nil || errs.KindOf(err) != errs.Unavailable {
			return plan, err
		}
		if !wait.Sleep(ctx, time.Second) {
			return "", err
		}
	}
}
