// Command keep generates the test data in testenv/release/kept. It runs small clusters of one release on test hosts, and
// archives their stored state. Without names it runs all clusters. The one with pods needs micromamba. After life or
// rebuild, run steps too.
//
//	go run ./testenv/release/keep COMMIT [CLUSTER...]
package main

import (
	"bytes"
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

	"github.com/klauspost/compress/zstd"

	"drover/internal/errs"
	"drover/internal/protocol"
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
	release  protocol.Release
	commit   string
	drover   string // the release's
	contents string // testenv/release/contents with the release's code
	dir      string // of the archives
	scratch  string
	private  []string // paths of this machine, which no archive may hold
}

func run(ctx context.Context, args []string) (err error) {
	at := slices.IndexFunc(release.Commits, func(c string) bool { return len(args) > 0 && len(args[0]) >= 7 && strings.HasPrefix(c, args[0]) })
	if at < 0 {
		return errs.New(errs.Invalid, "want the commit of a release, and got %q", args).WithNext("name one that testenv/release/release.go lists, or add it there")
	}
	commit := release.Commits[at]
	root, err := rootfs.ModuleRoot()
	if err != nil {
		return err
	}
	k := keeper{commit: commit, dir: filepath.Join(root, "testenv/release/kept/testdata", commit[:7])}
	var numbered bool
	if k.release, numbered = protocol.ReleaseAt(commit); !numbered {
		return errs.New(errs.Invalid, "release %.7s has no number", commit).WithNext("add it to Earlier in internal/protocol")
	}
	if k.drover, err = release.Build(ctx, commit, release.Drover); err != nil {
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
		for name in still ties; do
			gcc -O1 -static -nostdlib -ffreestanding -fno-stack-protector -o "$0/$name" testenv/release/keep/testdata/$name.c
		done
		CGO_ENABLED=0 go build -o "$0/dirtier" ./testenv/victims/dirtier`, k.scratch)
	programs.Dir = root
	if said, err := programs.CombinedOutput(); err != nil {
		return errs.New(errs.Failed, "build what the hosts run: %w\n%s", err, said).WithNext("apt-get install gcc")
	}
	if err := os.MkdirAll(k.dir, 0o755); err != nil {
		return err
	}
	if err := k.hidePaths(root); err != nil {
		return err
	}
	return k.clusters(ctx, args[1:])
}

// clusters runs those with the given names, or all that the release can form.
func (k *keeper) clusters(ctx context.Context, names []string) error {
	all := []struct {
		name string
		run  func(context.Context) error
	}{
		{"life", func(ctx context.Context) error {
			return k.in(ctx, cluster.Options{Drover: k.drover, Coordinators: []string{"ceres"}, Workers: []string{"alpha", "beta", "gamma"}}, k.live)
		}},
		{"plain-points", k.unlessFirst(k.keylessCluster)},
		{"rebuild", k.unlessFirst(k.rebuiltCluster)},
		{"kinds", k.sinceThird(k.clusterOfKinds)},
		{"extras", k.sinceFourth(k.clusterOfExtras)},
		{"commands", k.sinceFourth(k.clusterOfCommands)},
		{"disasters", k.sinceFourth(k.clusterOfDisasters)},
		{"pod", k.sinceThird(k.pod)},
		{"steps", k.steps},
	}
	var known []string
	for _, c := range all {
		known = append(known, c.name)
	}
	if slices.ContainsFunc(names, func(name string) bool { return !slices.Contains(known, name) }) {
		return errs.New(errs.Invalid, "want the names of clusters, and got %q", names).WithNext("choose from %s", strings.Join(known, ", "))
	}
	for _, c := range all {
		if len(names) > 0 && !slices.Contains(names, c.name) {
			continue
		}
		fmt.Println("cluster", c.name)
		if err := c.run(ctx); err != nil {
			return fmt.Errorf("cluster %s: %w", c.name, err)
		}
	}
	return nil
}

// first reports whether the release is the first one, which lacks what features.go uses.
func (k *keeper) first() bool { return k.release.Format == 1 }

// hidePaths has the hosts reach the test bed through a link. CRIU's images hold the mount options of a host's root,
// which name the bed's folders.
func (k *keeper) hidePaths(root string) error {
	bed, err := rootfs.Testbed()
	if err != nil {
		return err
	}
	k.private = []string{root, bed}
	link := filepath.Join(k.scratch, "bed")
	return errors.Join(os.Symlink(bed, link), os.Setenv(rootfs.TestbedEnv, link))
}

// in calls do with a new cluster, whose workers have the programs that the trees run.
func (k *keeper) in(ctx context.Context, o cluster.Options, do func(context.Context) error) (err error) {
	bed, err := host.NewBed(ctx, "keep")
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, bed.Close()) }()
	if k.Cluster, err = cluster.New(ctx, bed, o); err != nil {
		return err
	}
	for _, w := range k.Workers {
		for _, program := range []string{"still", "ties", "dirtier"} {
			if err := w.Install(filepath.Join(k.scratch, program), "/usr/local/bin/"+program); err != nil {
				return err
			}
		}
	}
	return do(ctx)
}

// keep writes an archive of what lies at those paths of a host, with what the release reads from one of them; kind is
// an argument of testenv/release/contents, or "" for none.
func (k *keeper) keep(ctx context.Context, archive string, h *host.Host, kind, at string, paths ...string) error {
	contents := onHost(h, paths...)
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
	return k.pack(archive, contents)
}

// onHost returns the contents of an archive that has those paths of a host.
func onHost(h *host.Host, paths ...string) map[string]string {
	contents := map[string]string{}
	for _, p := range paths {
		contents[p[1:]] = h.Path(p)
	}
	return contents
}

// pack writes an archive, unless it would name a path of this machine.
func (k *keeper) pack(archive string, contents map[string]string) error {
	file := filepath.Join(k.dir, archive+kept.Suffix)
	if err := kept.Pack(file, contents); err != nil {
		return err
	}
	packed, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	plain, err := zstd.DecodeTo(nil, packed)
	if err != nil {
		return err
	}
	for _, path := range k.private {
		if at := bytes.Index(plain, []byte(path)); at >= 0 {
			return errors.Join(errs.New(errs.Refused, "the archive %s would name a path of this machine: %.120q", archive, plain[at:]), os.Remove(file))
		}
	}
	return nil
}
