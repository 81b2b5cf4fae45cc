package main

import (
	"context"
	"errors"
	"net"
	"os"

	"github.com/spf13/cobra"

	"drover/cmd/drover/internal/setup"
	"drover/configs"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/worker"
	"drover/worker/network/routed"
)

var pageWorker = page{
	use:   "worker",
	short: "run the worker daemon",
	long: `Runs this host's worker until SIGTERM or ctrl-C. The worker starts, dumps, transfers and restores services for the coordinators. It needs root, cgroup v2 and CRIU 4.2 or later. Set it up first with drover join.

Each service has a keeper process that outlives the worker. You can restart or upgrade the worker at any time, even during a move. Services protected with --auto fail over if it stays down for longer than their lease.

The configuration is /etc/drover/worker.yaml or --config. Every key is also a flag and an environment variable (log.level is DROVER_LOG_LEVEL). drover config sample worker describes the keys.

The daemon reports readiness to systemd (Type=notify).

With --check-upgrade it starts nothing and changes nothing. Run the new program like that, as root, before you replace this host's daemons. It names the services whose keepers are too old for it to dump, and daemons that are too old to work with it.`,
	usual: "name listen advertise coordinators state-dir log-level check-upgrade",
	example: `drover worker
drover worker --config ./alpha.yaml --log-level debug
drover worker --check-upgrade`,
	exits: exits{
		errs.NotFound:    "the configuration does not exist, or this machine has not joined",
		errs.Conflict:    "this machine has joined again while the worker ran, or has got another address",
		errs.Refused:     "--check-upgrade has found something",
		errs.Unavailable: "the port is taken",
	},
	local: true,
}

func (a *app) cmdWorker() *cobra.Command {
	cmd := a.command(pageWorker, nil)
	checkUpgrade := cmd.Flags().Bool("check-upgrade", false, "only name what is too old for this release on this host")
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		cfg, err := configs.LoadWorker(a.daemonFile(workerFile), cmd.Flags())
		if err != nil {
			return err
		}
		if *checkUpgrade {
			return a.checkUpgrade(cmd.Context(), cfg)
		}
		ctx, stop := interruptible(cmd.Context())
		defer stop()
		defer context.AfterFunc(ctx, stopping)()
		return a.runWorker(ctx, cfg, addressFile(a.daemonFile(workerFile), cmd))
	}
	defaults := configs.DefaultWorker()
	configs.Flags(cmd.Flags(), &defaults)
	return cmd
}

// addressFile returns the worker's configuration file, or "" if a flag or a variable overrules an address in it.
func addressFile(file string, cmd *cobra.Command) string {
	for flag, variable := range map[string]string{"listen": "DROVER_LISTEN", "advertise": "DROVER_ADVERTISE", "tunnel-address": "DROVER_TUNNEL_ADDRESS"} {
		if cmd.Flags().Changed(flag) || os.Getenv(variable) != "" {
			return ""
		}
	}
	return file
}

// runWorker serves until ctx is done. file is that of addressFile.
func (a *app) runWorker(ctx context.Context, cfg configs.Worker, file string) error {
	if cfg.StoreSpill != "" { // whether or not the machine has joined
		if err := worker.CheckSpill(cfg.StoreSpill); err != nil {
			return err
		}
	}
	identity, err := pki.LoadGenuine(cfg.IdentityDir())
	if err != nil {
		return notAMember(err, "drover join --role worker --token TOKEN, with a token of drover token new --role worker")
	}
	stored := setup.NewStored(cfg.IdentityDir(), identity)
	w, err := worker.New(worker.Config{
		Name: identity.Name, Listen: cfg.Listen, Advertise: cfg.Address(), File: file, StateDir: cfg.StateDir, RunDir: cfg.RunDir,
		Identity: identity, Coordinators: cfg.Coordinators, MemoryLimit: int64(cfg.MemoryLimit), CRIU: cfg.CRIU,
		StoreMemory: int64(cfg.StoreMemory), StoreSpill: cfg.StoreSpill, KeepStore: cfg.KeepStore, OutputLimit: int64(cfg.OutputLimit),
		OffsiteCredentials: cfg.Offsite,
		VerifyEvery:        cfg.VerifyEvery, VerifyShare: float64(cfg.VerifyShare) / 100,
		PointsLimit: int64(cfg.PointsLimit), RefuseCommands: cfg.Commands == "refuse",
		CopyCPU: cfg.CopyCPU, CopyNice: cfg.CopyNice, Watchdog: cfg.Watchdog, CRIUConnections: cfg.Connections == "criu",
		CRIUTasks: cfg.Tasks == "criu",
		Network: routed.Settings{
			Address: cfg.TunnelAddress, Port: cfg.TunnelPort, Mark: cfg.DivertMark, Table: cfg.DivertTable,
			AnnounceTable: cfg.AnnounceTable, Hook: cfg.AnnounceHook, NoSourceFilter: cfg.AnnounceReplies == "direct",
		},
		Log:          cfg.Log.Logger(a.err),
		Version:      version(),
		SaveIdentity: stored.Save,
		Parts:        worker.Parts{Listener: listenAndSaySo},
	})
	if err != nil {
		return err
	}
	ctx, end := context.WithCancelCause(ctx)
	defer end(nil)
	go func() {
		if stored.AwaitRejoin(ctx) {
			end(errRejoined)
		}
	}()
	if err := w.Run(ctx); !errors.Is(context.Cause(ctx), errRejoined) {
		return err
	}
	return errRejoined
}

// errRejoined ends a worker whose identity is out of date. Its trees live on.
var errRejoined = errs.New(errs.Conflict, "this machine has joined again, and its worker has to start with the new identity").
	WithNext("systemd does that by itself; otherwise start drover worker again")

func listenAndSaySo(address string) (net.Listener, error) {
	l, err := net.Listen("tcp", address)
	if err != nil {
		return nil, errs.New(errs.Unavailable, "%w", err).WithNext("see who has the port: ss -ltnp")
	}
	ready()
	return l, nil
}
