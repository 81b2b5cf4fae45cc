package main

import (
	"context"
	"fmt"
	"os"
	"os/signal"
	"syscall"

	"drover/internal/errs"
	"drover/testenv/rootfs"
)

// verbs are the command's; each gets the arguments behind its name.
var verbs = []struct {
	name, usage, does string
	run               func(ctx context.Context, args []string) error
}{
	{"build", "build [EXTRA…]", "build the hosts' root file system, once, and extras such as mariadb", build},
	{"s3", "s3", "install an S3 server for the hosts, once, with micromamba", installS3},
	{"cluster", "cluster BED [FLAG…]", "open a bed with a drover cluster and keep it until ctrl-C", openCluster},
	{"up", "up BED HOST… [FLAG…]", "open a bed of bare hosts and keep it until ctrl-C", up},
	{"exec", "exec BED HOST COMMAND…", "run a command in a host", execute},
	{"power", "power BED off|on HOST…", "cut the power of hosts, or boot them", power},
	{"upgrade-criu", "upgrade-criu BED HOST…", "install " + rootfs.NewerCRIU + " on running hosts", upgradeCRIU},
	{"down", "down BED", "close a bed that another process holds open", down},
	{"list", "list", "list the beds and their hosts", list},
	{"sweep", "sweep", "remove what beds of dead processes left", sweep},
}

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := dispatch(ctx, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "testbed:", err)
		if next := errs.NextOf(err); next != "" {
			fmt.Fprintln(os.Stderr, "  "+next)
		}
		os.Exit(errs.KindOf(err).ExitCode())
	}
}

func dispatch(ctx context.Context, args []string) error {
	if len(args) > 0 {
		for _, v := range verbs {
			if v.name == args[0] {
				return v.run(ctx, args[1:])
			}
		}
	}
	fmt.Fprintln(os.Stderr, "usage: testbed VERB …")
	for _, v := range verbs {
		fmt.Fprintf(os.Stderr, "  %-28s %s\n", v.usage, v.does)
	}
	if len(args) == 1 && (args[0] == "--help" || args[0] == "-h") {
		return nil
	}
	return errs.New(errs.Invalid, "no such verb: %q", args)
}

func build(ctx context.Context, extras []string) error {
	if err := rootfs.ValidExtras(extras); err != nil {
		return err
	}
	if _, err := rootfs.Build(ctx, os.Stderr); err != nil {
		return err
	}
	release, err := rootfs.Use(ctx, os.Stderr)
	if err != nil {
		return err
	}
	defer release()
	_, err = rootfs.Layers(ctx, os.Stderr, extras...)
	return err
}

func installS3(ctx context.Context, _ []string) error {
	_, err := rootfs.S3Server(ctx, os.Stderr)
	return err
}
