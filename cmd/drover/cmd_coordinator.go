package main

import (
	"context"
	"net"
	"os"
	"time"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/setup"
	"drover/configs"
	"drover/coordinator"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/wait"
)

var pageCoordinator = page{
	use:   "coordinator",
	short: "run the coordinator daemon",
	long: `Runs a coordinator until SIGTERM or ctrl-C. Coordinators decide and record moves. A cluster has one, three or five; three tolerate one failure. A coordinator needs one port, one directory and no privileges. Set it up first with drover cluster init or drover join.

The configuration is /etc/drover/coordinator.yaml or --config. Every key is also a flag and an environment variable (log.level is DROVER_LOG_LEVEL). drover config sample coordinator describes the keys.

The daemon reports readiness to systemd (Type=notify). When a leader stops, the next one takes over its moves.`,
	example: `drover coordinator
drover coordinator --config ./c1.yaml --log-level debug`,
	exits: exits{
		errs.NotFound:    "the configuration does not exist, or this machine is not a coordinator",
		errs.Unavailable: "the port is taken",
	},
	local: true,
}

func (a *app) cmdCoordinator() *cobra.Command {
	cmd := a.command(pageCoordinator, nil)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		cfg, err := configs.LoadCoordinator(a.daemonFile(coordinatorFile), cmd.Flags())
		if err != nil {
			return err
		}
		ctx, stop := interruptible(cmd.Context())
		defer stop()
		defer context.AfterFunc(ctx, stopping)()
		return a.runCoordinator(ctx, cfg)
	}
	defaults := configs.DefaultCoordinator()
	configs.Flags(cmd.Flags(), &defaults)
	return cmd
}

// runCoordinator serves until ctx is done.
func (a *app) runCoordinator(ctx context.Context, cfg configs.Coordinator) error {
	identity, err := pki.LoadGenuine(cfg.IdentityDir())
	if err != nil {
		return notAMember(err, "drover cluster init CLUSTER, or drover join --role coordinator --token TOKEN")
	}
	authority, next, err := setup.LoadAuthorities(cfg.AuthorityFile())
	if err != nil {
		return err
	}
	if identity.Expired() { // it was down for a day; holding the authority, it can renew itself
		if identity, err = authority.Renew(identity); err != nil {
			return err
		}
	}
	l, err := net.Listen("tcp", cfg.Listen)
	if err != nil {
		return errs.New(errs.Unavailable, "coordinator %s cannot listen at %s: %w", identity.Name, cfg.Listen, err).WithNext("see who has the port: ss -ltnp")
	}
	options := coordinator.Config{
		Name: identity.Name, Listener: l, Advertise: cfg.Address(), DataDir: cfg.StateDir, Witness: cfg.Witness(), Peers: cfg.Peers.Items(),
		Identity: identity, Authority: authority, Log: cfg.Log.Logger(a.err),
		SaveIdentity:  func(id *pki.Identity) error { return id.Save(cfg.IdentityDir()) },
		NextAuthority: next,
		SaveAuthorities: func(now, next *pki.Authority) error {
			return setup.SaveAuthorities(cfg.AuthorityFile(), now, next)
		},
	}
	founded, err := setup.ReadFounding(cfg.FoundingFile())
	if err == nil {
		options.RecoveryKey, err = setup.ReadRecoveryKey(cfg.RecoveryKeyFile())
	}
	if err != nil {
		l.Close()
		return err
	}
	if founded != nil {
		options.Bootstrap, options.Cluster, options.FirstOperator = true, founded.Cluster, &founded.Operator
	}
	c, err := coordinator.New(options)
	if err != nil {
		l.Close()
		return err
	}
	if founded != nil {
		go forgetFounding(ctx, c, cfg.FoundingFile())
	}
	ready()
	return c.Run(ctx)
}

// forgetFounding removes the founding file once its data is in the record. Otherwise, losing the record later would
// silently create a second cluster with the same name.
func forgetFounding(ctx context.Context, c *coordinator.Coordinator, file string) {
	founded := func() bool {
		st, err := c.API().Cluster(ctx)
		return err == nil && st.Name != ""
	}
	if wait.Until(ctx, 100*time.Millisecond, founded) {
		os.Remove(file)
	}
}

// notAMember turns the error for a missing identity into one that says the machine has not joined, with how as the
// advice.
func notAMember(err error, how string) error {
	if errs.KindOf(err) == errs.NotFound {
		return errs.New(errs.NotFound, "this machine has not joined a cluster: %w", err).WithNext("%s", how)
	}
	return err
}
