package main

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"time"

	"github.com/spf13/cobra"
	"golang.org/x/sync/errgroup"

	"drover/client"
	"drover/cmd/drover/internal/setup"
	"drover/configs"
	"drover/coordinator/api"
	"drover/engine/criu"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/wait"
)

var pageDev = page{
	use:   "dev",
	short: "run a coordinator and a worker in one process, to try drover out",
	long: `Runs a throwaway cluster, with one coordinator and this machine's worker, until ctrl-C. The cluster is created in --dir if needed. The command needs root, listens only on loopback and prints how to connect. In a script, follow drover dev & with drover dev --wait, which returns once the cluster is ready.

Write access to --dir amounts to root access. The directory and the cluster's files in it must therefore belong to you and be writable by nobody else.

Services keep running when the command exits, and are found again at its next start. To clean up, stop the services, end the command and remove the directory.`,
	example: `drover dev &
drover dev --wait
export DROVER_CONFIG=/var/tmp/drover-dev/client.yaml
drover run web --address 10.0.0.50/24 -- nginx -g 'daemon off;'`,
	exits: exits{
		errs.Refused:     "you are not root, or another user owns or can write to --dir or its contents",
		errs.Unavailable: "a port is taken, or CRIU is missing or too old",
		errs.Timeout:     "with --wait: the cluster is not ready",
	},
	local: true,
}

// devStart limits how long the coordinator may take to become leader.
const devStart = 30 * time.Second

func (a *app) cmdDev() *cobra.Command {
	var d dev
	var wait bool
	cmd := a.command(pageDev, nil)
	cmd.RunE = func(cmd *cobra.Command, _ []string) error {
		if !filepath.IsAbs(d.dir) || filepath.Clean(d.dir) != d.dir {
			return badUse(cmd, "--dir %q is not a clean absolute path", d.dir)
		}
		ctx, stop := interruptible(cmd.Context())
		defer stop()
		d.app = a
		if wait {
			return d.wait(ctx)
		}
		return d.run(ctx)
	}
	cmd.Flags().StringVar(&d.dir, "dir", "/var/tmp/drover-dev", "directory that holds the whole cluster")
	cmd.Flags().StringVar(&d.name, "name", "dev", "name of the host, and of the coordinator")
	cmd.Flags().StringVar(&d.coordinator, "coordinator-listen", "127.0.0.1:7201", "listen address of the coordinator")
	cmd.Flags().StringVar(&d.worker, "worker-listen", "127.0.0.1:7202", "listen address of the worker")
	cmd.Flags().StringVar(&d.criu, "criu", "", "path of criu (default: search PATH)")
	cmd.Flags().StringVar(&d.level, "log-level", "warn", "debug, info, warn or error")
	cmd.Flags().BoolVar(&wait, "wait", false, "start nothing; wait up to 30s until the cluster in --dir is ready")
	return cmd
}

// dev is a cluster in one process.
type dev struct {
	*app
	dir, name, coordinator, worker, criu, level string
}

func (d dev) run(ctx context.Context) error {
	if os.Geteuid() != 0 {
		return errs.New(errs.Refused, "dev: it must be root, as a worker must").WithNext("sudo drover dev")
	}
	f, err := criu.New(criu.Config{Path: d.criu}).Probe(ctx) // before anything is made
	if err == nil {
		err = f.Fit()
	}
	if err != nil {
		return errs.New(errs.Unavailable, "dev: %w", err).WithNext("install CRIU 4.2 or later, or say where it is with --criu")
	}
	c := configs.DefaultCoordinator()
	c.Name, c.Listen, c.StateDir, c.Log.Level = d.name, d.coordinator, filepath.Join(d.dir, "coordinator"), d.level
	w := configs.DefaultWorker()
	w.Name, w.Listen, w.CRIU, w.Log.Level = d.name, d.worker, d.criu, d.level
	w.StateDir, w.RunDir, w.Coordinators = filepath.Join(d.dir, "worker"), filepath.Join(d.dir, "run"), []string{c.Address()}
	for _, cfg := range []interface{ Validate() error }{c, w} {
		if err := cfg.Validate(); err != nil {
			return errs.New(errs.Invalid, "dev: %w", err)
		}
	}
	if err := d.own(); err != nil {
		return err
	}
	if !there(c.AuthorityFile()) {
		n := setup.Cluster{Name: "dev", Coordinator: c, Operator: "dev", ClientDir: d.dir, By: "drover dev"}
		if _, err := n.Create(); err != nil {
			return err
		}
	}
	g, ctx := errgroup.WithContext(ctx)
	g.Go(func() error { return d.runCoordinator(ctx, c) })
	g.Go(func() error {
		if err := d.join(ctx, w); err != nil {
			return err
		}
		g.Go(func() error {
			if err := d.awaitUp(ctx, time.Now()); err != nil {
				return err
			}
			return d.Show(devView{filepath.Join(d.dir, "client.yaml"), d.name})
		})
		return d.runWorker(ctx, w, "")
	})
	return g.Wait()
}

// wait returns once the cluster that another drover dev runs can start workloads.
func (d dev) wait(ctx context.Context) error {
	d.name = "" // whatever that has called its host
	since := time.Now()
	timed, cancel := context.WithTimeout(ctx, devStart)
	defer cancel()
	if err := d.awaitUp(timed, since); err == nil && timed.Err() == nil {
		return nil
	}
	return cmp.Or[error](ctx.Err(), errs.New(errs.Timeout, "the cluster in %s is not ready after %s", d.dir, devStart).
		WithNext("start it as root with `drover dev --dir %s &`, and see what that prints", d.dir))
}

// own creates the directory, or checks that no other user controls an existing one. Any user could have created it
// first, with their own cluster inside.
func (d dev) own() error {
	if err := os.MkdirAll(d.dir, 0o700); err != nil {
		return errs.New(errs.Failed, "dev: make its directory: %w", err)
	}
	if err := d.owned(); err != nil {
		return errs.New(errs.KindOf(err), "dev trusts nothing in %s: %w", d.dir, err).
			WithNext("name a directory with --dir that is not there yet, below one of your own or root's; remove %s if nothing in it is yours", d.dir)
	}
	return nil
}

// owned checks that no other user controls the directory. The trees' files and the run state are in directories that
// only this user can enter.
func (d dev) owned() error {
	return cmp.Or(osfile.CheckOwnedAbove(d.dir),
		osfile.CheckOwnedTree(d.dir, filepath.Join(d.dir, "run"), filepath.Join(d.dir, "worker", "workloads")))
}

// join joins the worker to the cluster if needed, and returns once the coordinator is leader.
func (d dev) join(ctx context.Context, w configs.Worker) error {
	m := setup.Member{Role: pki.RoleWorker, Name: d.name, Address: w.Address(), Dir: w.IdentityDir()}
	already, err := m.Joined()
	if err != nil {
		return err
	}
	cfg, err := configs.LoadClient(filepath.Join(d.dir, "client.yaml"), nil)
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, devStart)
	defer cancel()
	c, err := client.Dial(ctx, cfg)
	for ; err != nil; c, err = client.Dial(ctx, cfg) {
		if !wait.Sleep(ctx, 100*time.Millisecond) { // there is no event to wait for
			return errs.New(errs.Timeout, "the coordinator does not lead after %s: %w", devStart, err)
		}
	}
	defer c.Close()
	if already {
		return nil
	}
	token, err := c.NewToken(ctx, pki.RoleWorker, devStart)
	if err != nil {
		return err
	}
	_, err = m.Join(ctx, token.Token)
	return err
}

// awaitUp waits until the coordinator has heard from the worker after since, so that it can assign work. It returns nil
// if ctx ends first.
func (d dev) awaitUp(ctx context.Context, since time.Time) error {
	return d.awaitHeard(ctx, since, func(ctx context.Context) ([]api.Host, error) {
		if err := d.owned(); err != nil { // client.yaml may name another cluster
			return nil, err
		}
		cfg, err := configs.LoadClient(filepath.Join(d.dir, "client.yaml"), nil)
		if err != nil {
			return nil, err
		}
		c, err := client.Dial(ctx, cfg)
		if err != nil {
			return nil, err
		}
		defer c.Close()
		return c.Hosts(ctx)
	})
}

// awaitHeard implements awaitUp by polling hosts. It retries after errors, because trees are running here, and fails
// only if the errors last for devStart.
func (d dev) awaitHeard(ctx context.Context, since time.Time, hosts func(context.Context) ([]api.Host, error)) error {
	answered := time.Now()
	for {
		all, err := hosts(ctx)
		for _, h := range all {
			if (d.name == "" || h.Name == d.name) && h.LastSeen.After(since) {
				return nil
			}
		}
		if err == nil {
			answered = time.Now()
		} else if time.Since(answered) > devStart && ctx.Err() == nil {
			return errs.New(errs.KindOf(err), "the coordinator has not said for %s whether it hears the worker: %w", devStart, err)
		}
		if !wait.Sleep(ctx, 20*time.Millisecond) { // there is no event to wait for
			return nil
		}
	}
}

// devView tells the user how to use the dev cluster.
type devView struct {
	Config string `json:"config"`
	Host   string `json:"host"`
}

func (v devView) WriteText(w io.Writer) {
	fmt.Fprintf(w, "the cluster dev runs, with the host %s; to use it:\n  export DROVER_CONFIG=%s\n", v.Host, v.Config)
}
