// Command keep generates the test data in testenv/release/kept. It runs a small cluster of one release on test hosts
// (life.go) and archives its stored state.
//
//	go run ./testenv/release/keep COMMIT
package main

import (
	"context"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"drover/internal/errs"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/release"
	"drover/testenv/release/kept"
	"drover/testenv/rootfs"
)

func main() {
	ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
	err := run(ctx, os.Args[1:])
	stop()
	if err != nil {
		fmt.Fprintln(os.Stderr, "keep:", err)
		if next := errs.NextOf(err); next != "" {
			fmt.Fprintln(os.Stderr, "  "+next)
		}
		os.Exit(1)
	}
}

// keeper makes the archives of one release.
type keeper struct {
	*cluster.Cluster
	contents string // testenv/release/contents with the release's code
	dir      string // of the archives
	scratch  string
}

func run(ctx context.Context, args []string) (err error) {
	at := slices.IndexFunc(release.Commits, func(c string) bool { return len(args) == 1 && len(args[0]) >= 7 && strings.HasPrefix(c, args[0]) })
	if at < 0 {
		return errs.New(errs.Invalid, "want the commit of a release, and got %q", args).WithNext("name one that testenv/release/release.go lists, or add it there")
	}
	commit := release.Commits[at]
	root, err := rootfs.ModuleRoot()
	if err != nil {
		return err
	}
	k := keeper{dir: filepath.Join(root, "testenv/release/kept/testdata", commit[:7])}
	drover, err := release.Build(ctx, commit, release.Drover)
	if err != nil {
		return err
	}
	if k.contents, err = release.Build(ctx, commit, "testenv/release/contents"); err != nil {
		return err
	}
	if k.scratch, err = os.MkdirTemp("", "drover-keep-"); err != nil {
		return err
	}
	defer os.RemoveAll(k.scratch)
	programs := exec.CommandContext(ctx, "sh", "-ec", `
		gcc -O1 -static -nostdlib -ffreestanding -fno-stack-protector -o "$0/still" testenv/release/keep/testdata/still.c
		CGO_ENABLED=0 go build -o "$0/dirtier" ./testenv/victims/dirtier`, k.scratch)
	programs.Dir = root
	if said, err := programs.CombinedOutput(); err != nil {
		return errs.New(errs.Failed, "build what the hosts run: %w\n%s", err, said).WithNext("apt-get install gcc")
	}
	if err := os.MkdirAll(k.dir, 0o755); err != nil {
		return err
	}
	bed, err := host.NewBed(ctx, "keep")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, bed.Close()) }()
	k.Cluster, err = cluster.New(ctx, bed, cluster.Options{Drover: drover, Coordinators: []string{"ceres"}, Workers: []string{"alpha", "beta", "gamma"}})
	if err != nil {
		return err
	}
	return k.live(ctx)
}

// keep writes an archive of what lies at those paths of a host, with what the release reads from one of them; kind is
// an argument of testenv/release/contents, or "" for none.
func (k *keeper) keep(ctx context.Context, archive string, h *host.Host, kind, at string, paths ...string) error {
	contents := map[string]string{}
	for _, p := range paths {
		contents[p[1:]] = h.Path(p)
	}
	if kind != "" {
		out, err := exec.CommandContext(ctx, k.contents, kind, h.Path(at)).Output()
		file := filepath.Join(k.scratch, kind+".json")
		if err == nil {
			err = os.WriteFile(file, out, 0o600)
		}
		if err != nil {
			return errs.New(errs.Failed, "read the %s of %s: %w", kind, h.Name, err)
		}
		contents[kind+".json"] = file
	}
	return kept.Pack(filepath.Join(k.dir, archive+kept.Suffix), contents)
}
