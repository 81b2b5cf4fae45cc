package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"drover/internal/errs"
	"drover/testenv/host"
	"drover/testenv/rootfs"
)

// maxHosts keeps the addresses of bare hosts within 10.77.0.0/24.
const maxHosts = 249

// bare is what `testbed up` is asked for.
type bare struct {
	name    string
	hosts   []string
	with    extras
	systemd bool
}

// parseBare reads and checks the arguments of `testbed up`; what it prints about them goes to help.
func parseBare(args []string, help io.Writer) (bare, error) {
	var b bare
	flags := pflag.NewFlagSet("testbed up", pflag.ContinueOnError)
	flags.SetOutput(help)
	flags.Usage = func() {
		fmt.Fprintf(help, "usage: testbed up BED HOST… [FLAG…]\n%s", flags.FlagUsages())
	}
	flags.BoolVar(&b.systemd, "systemd", false, "run systemd on the hosts")
	with := withFlag(flags)
	if err := flags.Parse(args); err != nil {
		if errors.Is(err, pflag.ErrHelp) {
			return b, err
		}
		return b, errs.New(errs.Invalid, "testbed up: %w", err).WithNext("see the flags: testbed up --help")
	}
	if n := flags.NArg() - 1; n < 1 || n > maxHosts {
		return b, errs.New(errs.Invalid, "up needs a name and 1 to %d hosts", maxHosts).WithNext("testbed up try alpha beta")
	}
	b.name, b.hosts, b.with = flags.Arg(0), flags.Args()[1:], parseExtras(*with)
	return b, b.check()
}

func (b bare) check() error {
	if err := host.ValidName("bed", b.name); err != nil {
		return err
	}
	for i, name := range b.hosts {
		if err := host.ValidName("host", name); err != nil {
			return err
		}
		if slices.Contains(b.hosts[:i], name) {
			return errs.New(errs.Invalid, "two hosts would be called %s", name).WithNext("name each host once")
		}
	}
	return b.with.check(b.hosts)
}

// up opens a bed and keeps it until it is interrupted. Its hosts are 10.77.0.1, 10.77.0.2, … in the order they are named.
func up(ctx context.Context, args []string) (err error) {
	b, err := parseBare(args, os.Stderr)
	if errors.Is(err, pflag.ErrHelp) {
		return nil
	}
	if err != nil {
		return err
	}
	if err := host.NameIsFree(b.name); err != nil {
		return err
	}
	if _, err := rootfs.Build(ctx, os.Stderr); err != nil {
		return err
	}
	bed, err := host.NewBedAlone(ctx, b.name)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, bed.Close()) }()
	var outlets []outlet
	var ready strings.Builder
	for i, name := range b.hosts {
		address := fmt.Sprintf("10.77.0.%d/24", i+1)
		h, err := bed.Host(ctx, name, host.Options{Address: address, Systemd: b.systemd, With: slices.Concat(b.with.all, b.with.on[name])})
		if err != nil {
			return err
		}
		outlets = append(outlets, outlet{host: h, boot: h.Boot})
		fmt.Fprintf(&ready, "%s %s is up: testbed exec %s %s bash\n", name, address, b.name, name)
	}
	return keepOpen(ctx, bed, outlets, ready.String()+"the bed stays open until this ends (ctrl-C)\n")
}

// upgradeCRIU upgrades the hosts one after the other, once it has found them all.
func upgradeCRIU(ctx context.Context, args []string) error {
	if len(args) < 2 {
		return errs.New(errs.Invalid, "upgrade-criu needs a bed and at least one host").WithNext("testbed upgrade-criu try alpha")
	}
	var hosts []*host.Host
	for _, name := range args[1:] {
		h, err := host.Find(args[0], name)
		if err != nil {
			return err
		}
		hosts = append(hosts, h)
	}
	for _, h := range hosts {
		if err := h.UpgradeCRIU(ctx); err != nil {
			return err
		}
	}
	return nil
}

func execute(ctx context.Context, args []string) error {
	if len(args) < 3 {
		return errs.New(errs.Invalid, "exec needs a bed, a host and a command").WithNext("testbed exec try alpha bash")
	}
	h, err := host.Find(args[0], args[1])
	if err != nil {
		return err
	}
	cmd := h.Command(context.WithoutCancel(ctx), args[2:]...) // ctrl-C is the command's
	cmd.Stdin, cmd.Stdout, cmd.Stderr = os.Stdin, os.Stdout, os.Stderr
	err = cmd.Run()
	if exit, ok := errors.AsType[*exec.ExitError](err); ok {
		os.Exit(exit.ExitCode())
	}
	return err
}

func list(context.Context, []string) error {
	beds, err := host.List()
	if err != nil {
		return err
	}
	for _, b := range beds {
		state := "open"
		if !b.Alive {
			state = "left by a dead process: testbed sweep"
		}
		for i, name := range b.Hosts {
			if slices.Contains(b.Off, name) {
				b.Hosts[i] += "(off)"
			}
		}
		fmt.Printf("%s\t%s\t%s\n", b.ID, strings.Join(b.Hosts, " "), state)
	}
	return nil
}

func down(ctx context.Context, args []string) error {
	if len(args) != 1 {
		return errs.New(errs.Invalid, "down needs a bed").WithNext("see them: testbed list")
	}
	return host.Down(ctx, args[0])
}

func sweep(ctx context.Context, _ []string) error { return host.Sweep(ctx) }
