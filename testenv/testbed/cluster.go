package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"drover/internal/errs"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/rootfs"
)

// coordinatorNames are the coordinators' hosts; a cluster has one, three or five.
var coordinatorNames = []string{"ceres", "pallas", "vesta", "juno", "astraea"}

// maxWorkers keeps the hosts' addresses below 10.77.0.50, where those of workloads begin in the examples.
const maxWorkers = 30

// lab is what `testbed cluster` is asked for.
type lab struct {
	name         string
	drover       string // the program; "" builds it from the source tree
	coordinators int
	workers      []string
	with         extras
	systemd      bool
	routed       bool
	site         bool
}

// parseLab reads and checks the arguments of `testbed cluster`; what it prints about them goes to help.
func parseLab(args []string, help io.Writer) (lab, error) {
	var l lab
	flags := pflag.NewFlagSet("testbed cluster", pflag.ContinueOnError)
	flags.SetOutput(help)
	flags.Usage = func() {
		fmt.Fprintf(help, "usage: testbed cluster NAME [FLAG…]\n%s", flags.FlagUsages())
	}
	flags.IntVar(&l.coordinators, "coordinators", 3, "how many coordinators: 1, 3 or 5")
	flags.StringSliceVar(&l.workers, "workers", []string{"alpha", "beta", "gamma"}, "names of the workers' hosts")
	with := withFlag(flags, "python")
	flags.BoolVar(&l.systemd, "systemd", false, "run systemd on the workers' hosts, and the workers as its units")
	flags.BoolVar(&l.routed, "routed", false, "put each worker into a subnet of its own, behind a router that filters source addresses")
	flags.BoolVar(&l.site, "site", false, "as --systemd, with a web shop on the first worker's host, updates for apt, and hosts that boot again when they shut down")
	flags.StringVar(&l.drover, "drover", "", "drover program to run (default: built from the source tree)")
	if err := flags.Parse(args); err != nil {
		if errors.Is(err, pflag.ErrHelp) {
			return l, err
		}
		return l, errs.New(errs.Invalid, "testbed cluster: %w", err).WithNext("see the flags: testbed cluster --help")
	}
	if flags.NArg() != 1 {
		return l, errs.New(errs.Invalid, "cluster needs one name, not %q", flags.Args()).WithNext("testbed cluster try")
	}
	l.name, l.with = flags.Arg(0), parseExtras(*with)
	l.systemd = l.systemd || l.site
	return l, l.check()
}

func (l lab) check() error {
	if err := host.ValidName("bed", l.name); err != nil {
		return err
	}
	if !slices.Contains([]int{1, 3, 5}, l.coordinators) {
		return errs.New(errs.Invalid, "--coordinators %d is no size of a cluster", l.coordinators).WithNext("give 1, 3 or 5")
	}
	if n := len(l.workers); n == 0 || n > maxWorkers {
		return errs.New(errs.Invalid, "--workers names %d hosts", n).WithNext("name 1 to %d, as in --workers alpha,beta", maxWorkers)
	}
	if l.site && l.routed {
		return errs.New(errs.Invalid, "the address of --site needs a common subnet, which --routed takes away").WithNext("give one of them")
	}
	hosts, taken := slices.Concat(l.coordinatorHosts(), l.workers), map[string]bool{}
	for _, name := range hosts {
		if err := host.ValidName("host", name); err != nil {
			return err
		}
		if taken[name] {
			return errs.New(errs.Invalid, "two hosts would be called %s", name).
				WithNext("the coordinators' are called %s: give the workers other names", strings.Join(l.coordinatorHosts(), ", "))
		}
		taken[name] = true
	}
	if err := l.with.check(hosts); err != nil {
		return err
	}
	if l.drover != "" {
		if info, err := os.Stat(l.drover); err != nil || !info.Mode().IsRegular() {
			return errs.New(errs.NotFound, "--drover %s is no file", l.drover).WithNext("build it: `make build`")
		}
	}
	return nil
}

func (l lab) coordinatorHosts() []string { return coordinatorNames[:l.coordinators] }

// openCluster opens a bed with a drover cluster and keeps it until it is interrupted.
func openCluster(ctx context.Context, args []string) error {
	l, err := parseLab(args, os.Stderr)
	if errors.Is(err, pflag.ErrHelp) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := host.NameIsFree(l.name); err != nil {
		return err
	}
	if _, err := rootfs.ModuleRoot(); err != nil && l.drover == "" {
		return errs.New(errs.NotFound, "build drover: %w", err).WithNext("run it in drover's source tree, or name the program with --drover")
	}
	err = l.run(ctx)
	if ctx.Err() != nil && errors.Is(err, context.Canceled) {
		return nil // interrupted while it was being made
	}
	return err
}

func (l lab) run(ctx context.Context) (err error) {
	if _, err := rootfs.Build(ctx, os.Stderr); err != nil {
		return err
	}
	bed, err := host.NewBedAlone(ctx, l.name)
	if err != nil {
		return err
	}
	defer func() {
		say("close " + l.name)
		err = errors.Join(err, bed.Close())
	}()
	program := l.drover
	if program == "" {
		say("build drover")
		built, cleanup, err := cluster.Build(ctx)
		if err != nil {
			return err
		}
		defer cleanup()
		program = built
	}
	c, err := cluster.New(ctx, bed, cluster.Options{
		Drover: program, Coordinators: l.coordinatorHosts(), Workers: l.workers, Systemd: l.systemd, Routed: l.routed, Progress: say,
		With: l.with.all, WithOn: l.with.on,
	})
	if err != nil {
		return err
	}
	var outlets []outlet
	for _, m := range slices.Concat(c.Coordinators, c.Workers) {
		outlets = append(outlets, outlet{host: m.Host, boot: m.PowerOn, reboots: l.site})
	}
	if !l.site {
		return keepOpen(ctx, bed, outlets, howTo(c, l.name))
	}
	if err := installSite(ctx, c); err != nil {
		return err
	}
	return keepOpen(ctx, bed, outlets, howToSite(c, l.name))
}

// say tells what is being done, for those who wait for it.
func say(step string) { fmt.Fprintln(os.Stderr, "… "+step) }

// howTo says how to use the cluster.
func howTo(c *cluster.Cluster, name string) string {
	var b strings.Builder
	fmt.Fprintf(&b, "\nThe cluster %s is up:", name)
	for _, m := range slices.Concat(c.Coordinators, c.Workers) {
		address, _, _ := strings.Cut(m.Options.Address, "/")
		fmt.Fprintf(&b, " %s %s", m.Name, address)
	}
	exec := fmt.Sprintf("%s exec %s", calledAs(), name)
	first, worker := c.Coordinators[0].Name, c.Workers[0].Name
	add, address := "", "--address 10.77.0.50/24"
	if c.Router != nil {
		add, address = fmt.Sprintf("\n  %s %s drover network add inner 172.16.128.0/20", exec, first), "--network inner --publish 6379"
	}
	fmt.Fprintf(&b, `
  %[1]s %[2]s drover list hosts%[5]s
  %[1]s %[2]s drover run redis --host %[3]s %[6]s -- redis-server --protected-mode no
  %[1]s %[3]s bash
  %[1]s %[3]s ip link set eth0 down     # cuts it off; "up" brings it back
  %[4]s off %[3]s     # cuts its power; "on" boots it
It stays open until ctrl-C.
`, exec, first, worker, fmt.Sprintf("%s power %s", calledAs(), name), add, address)
	return b.String()
}

// calledAs is how this program was started: `go run` keeps it in a folder that nobody can name.
func calledAs() string {
	if program, err := os.Executable(); err == nil && strings.Contains(program, string(filepath.Separator)+"go-build") {
		return "go run ./testenv/testbed"
	}
	return os.Args[0]
}
