package main

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/testenv/host/hosttest"
	"drover/testenv/rootfs"
)

// openBed is a bed that is used as a person does: every verb is a process of its own.
type openBed struct {
	program, name string
	owner         *exec.Cmd
	output        string // a file with what the owner has said
	ended         chan struct{}
	how           error // the owner's result, once it has ended
}

// open runs `testbed VERB NAME ARG…` until it says that the bed is open.
func open(t *testing.T, verb string, args ...string) *openBed {
	t.Helper()
	b := &openBed{
		program: hosttest.Build(t, "./testenv/testbed"), name: fmt.Sprintf("%s-of-test-%d", verb, os.Getpid()),
		output: filepath.Join(t.TempDir(), "output"), ended: make(chan struct{}),
	}
	output, err := os.Create(b.output)
	if err != nil {
		t.Fatal(err)
	}
	defer output.Close()
	b.owner = exec.Command(b.program, append([]string{verb, b.name}, args...)...)
	b.owner.Stdout, b.owner.Stderr = output, output
	if err := b.owner.Start(); err != nil {
		t.Fatal(err)
	}
	go func() { b.how = b.owner.Wait(); close(b.ended) }()
	t.Cleanup(func() {
		b.owner.Process.Signal(os.Interrupt)
		select {
		case <-b.ended:
		case <-time.After(hosttest.Patience):
			b.owner.Process.Kill()
		}
	})
	hosttest.Eventually(t, "the bed is open", func() bool {
		select {
		case <-b.ended:
			t.Fatalf("it ended with %v:\n%s", b.how, b.said())
		default:
		}
		return strings.Contains(b.said(), "stays open")
	})
	return b
}

// buildLayers builds them ahead, because waiting for other builds may take longer than a bed may take to open.
func buildLayers(t *testing.T, extras ...string) {
	t.Helper()
	if err := build(t.Context(), extras); err != nil {
		t.Fatal(err)
	}
}

func (b *openBed) said() string { text, _ := os.ReadFile(b.output); return string(text) }

// try runs a verb on the bed.
func (b *openBed) try(t *testing.T, verb string, args ...string) (string, error) {
	ctx, cancel := context.WithTimeout(t.Context(), hosttest.Patience)
	defer cancel()
	out, err := exec.CommandContext(ctx, b.program, append([]string{verb, b.name}, args...)...).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

func (b *openBed) do(t *testing.T, verb string, args ...string) string {
	t.Helper()
	out, err := b.try(t, verb, args...)
	if err != nil {
		t.Fatalf("%s %q: %v\n%s", verb, args, err, out)
	}
	return out
}

func (b *openBed) refuses(t *testing.T, kind errs.Kind, mentions, verb string, args ...string) {
	t.Helper()
	out, err := b.try(t, verb, args...)
	var exit *exec.ExitError
	if !errors.As(err, &exit) || exit.ExitCode() != kind.ExitCode() || !strings.Contains(out, mentions) {
		t.Errorf("%s %q: %v, want %v and %q\n%s", verb, args, err, kind, mentions, out)
	}
}

// listed returns the bed's hosts as `testbed list` shows them, and "" if it does not show the bed.
func (b *openBed) listed(t *testing.T) string {
	t.Helper()
	out, err := exec.Command(b.program, "list").CombinedOutput()
	if err != nil {
		t.Fatalf("list: %v\n%s", err, out)
	}
	for line := range strings.Lines(string(out)) {
		if strings.HasPrefix(line, b.name+"-") {
			return "[" + strings.Split(line, "\t")[1] + "]"
		}
	}
	return ""
}

func (b *openBed) lists(t *testing.T, want string) {
	t.Helper()
	if got := b.listed(t); got != want {
		t.Fatalf("the bed is listed with %s, want %s", got, want)
	}
}

func (b *openBed) bootID(t *testing.T, host string) string {
	t.Helper()
	return b.do(t, "exec", host, "cat", "/proc/sys/kernel/random/boot_id")
}

// awaitWorkers waits until the coordinator has heard from both workers anew.
func (b *openBed) awaitWorkers(t *testing.T) {
	t.Helper()
	since := time.Now()
	hosttest.Eventually(t, "the coordinator hears from both workers", func() bool {
		var hosts []api.Host
		out, err := b.try(t, "exec", "ceres", "drover", "list", "hosts", "--json")
		return err == nil && json.Unmarshal([]byte(out), &hosts) == nil && len(hosts) == 2 &&
			!slices.ContainsFunc(hosts, func(h api.Host) bool { return h.State != "up" || !h.LastSeen.After(since) })
	})
}

func (b *openBed) hasCRIU(t *testing.T, host, want string) {
	t.Helper()
	if out := b.do(t, "exec", host, "criu", "--version"); !strings.HasPrefix(out, "Version: "+want) {
		t.Errorf("the CRIU of %s says %q, want %s", host, out, want)
	}
}

// leavesNothing ends the bed as ctrl-C does.
func (b *openBed) leavesNothing(t *testing.T) {
	t.Helper()
	if err := b.owner.Process.Signal(os.Interrupt); err != nil {
		t.Fatal(err)
	}
	if <-b.ended; b.how != nil {
		t.Errorf("it ended with %v:\n%s", b.how, b.said())
	}
	testbed, err := rootfs.Testbed()
	if err != nil {
		t.Fatal(err)
	}
	for _, dir := range []string{"/sys/fs/cgroup/drover-testbed/", "/sys/fs/cgroup/*/drover-testbed/", testbed + "/beds/"} {
		if left, err := filepath.Glob(dir + b.name + "*"); err != nil || len(left) > 0 {
			t.Errorf("these are left: %v, %v", left, err)
		}
	}
	b.lists(t, "")
	b.refuses(t, errs.NotFound, b.name, "power", "on", "alpha")
}

// TestALabIsUsedFromOutsideAndLeavesNothing has both kinds of daemon: the workers are units of systemd, and the
// coordinator is not.
func TestALabIsUsedFromOutsideAndLeavesNothing(t *testing.T) {
	t.Parallel()
	buildLayers(t, rootfs.NewerCRIU)
	b := open(t, "cluster", "--coordinators", "1", "--workers", "alpha,beta", "--systemd", "--with", "beta:"+rootfs.NewerCRIU)
	if !strings.Contains(b.said(), "exec "+b.name+" ceres drover") {
		t.Errorf("the lab does not say how to use it:\n%s", b.said())
	}
	if out := b.do(t, "exec", "ceres", "drover", "list", "hosts"); !strings.Contains(out, "alpha  up") {
		t.Errorf("drover list hosts:\n%s", out)
	}
	b.refuses(t, errs.Conflict, "testbed down "+b.name, "cluster")

	t.Run("one host has the newer CRIU, and another is upgraded to it", func(t *testing.T) {
		b.hasCRIU(t, "beta", "4.3")
		b.hasCRIU(t, "alpha", usualCRIU(t))
		b.do(t, "upgrade-criu", "alpha", "beta")
		b.hasCRIU(t, "alpha", "4.3")
		b.hasCRIU(t, "ceres", usualCRIU(t))
	})
	t.Run("the newer CRIU dumps and restores", func(t *testing.T) {
		answers := func(want string, command ...string) func() bool {
			return func() bool {
				out, _ := b.try(t, "exec", append([]string{"beta", "redis-cli"}, command...)...)
				return out == want
			}
		}
		b.do(t, "exec", "beta", "redis-server", "--daemonize", "yes", "--pidfile", "/run/redis.pid", "--save", "")
		hosttest.Eventually(t, "redis takes a value", answers("OK", "set", "key", "kept"))
		b.do(t, "exec", "beta", "sh", "-ec", `mkdir /images; pid=$(cat /run/redis.pid)
			criu dump -D /images --tcp-close -t $pid
			while [ -e /proc/$pid ]; do sleep 0.01; done
			criu restore -D /images --tcp-close -d`)
		hosttest.Eventually(t, "redis has the value", answers("kept", "get", "key"))
	})
	t.Run("the daemons run again after a power cut", func(t *testing.T) {
		b.do(t, "power", "off", "ceres", "alpha")
		b.lists(t, "[alpha(off) beta ceres(off)]")
		b.do(t, "power", "on", "alpha") // a worker boots without its coordinator
		b.do(t, "power", "on", "ceres")
		b.awaitWorkers(t)
		b.hasCRIU(t, "alpha", "4.3")
	})
	t.Run("a host that has shut itself down is off, and comes on", func(t *testing.T) {
		b.try(t, "exec", "alpha", "systemctl", "--no-block", "poweroff") // the command may go down with the host
		hosttest.Eventually(t, "alpha is off", func() bool { return b.listed(t) == "[alpha(off) beta ceres]" })
		b.do(t, "power", "on", "alpha")
		b.awaitWorkers(t)
	})
	b.leavesNothing(t)
}

// usualCRIU returns the version of CRIU in the root file system, without Debian's revision.
func usualCRIU(t *testing.T) string {
	t.Helper()
	root, err := rootfs.Dir()
	if err != nil {
		t.Fatal(err)
	}
	out, err := exec.Command("dpkg-query", "--admindir", root+"/var/lib/dpkg", "-W", "-f", "${source:Upstream-Version}", "criu").Output()
	if err != nil || len(out) == 0 {
		t.Fatalf("ask for CRIU's version: %q, %v", out, err)
	}
	return string(out)
}

func TestBareHostsHaveTheirExtrasAndAreSwitchedOffAndOn(t *testing.T) {
	t.Parallel()
	buildLayers(t, "tools")
	b := open(t, "up", "alpha", "beta", "gamma", "--with", "dbus,alpha:tools")
	b.do(t, "exec", "alpha", "sh", "-ec", "tmux -V; logrotate --version; sssd --version; /usr/lib/podman/aardvark-dns --version")
	b.do(t, "exec", "beta", "sh", "-ec", "dbus-daemon --version; ! command -v tmux")

	b.do(t, "exec", "alpha", "touch", "/root/on-disk", "/run/in-memory")
	alpha, gamma := b.bootID(t, "alpha"), b.bootID(t, "gamma")
	b.refuses(t, errs.NotFound, `"delta"`, "power", "off", "alpha", "delta")
	b.refuses(t, errs.Invalid, `"of"`, "power", "of", "alpha")
	b.refuses(t, errs.Invalid, "one host", "power", "off")
	b.refuses(t, errs.NotFound, `"delta"`, "exec", "delta", "true")
	b.lists(t, "[alpha beta gamma]")

	b.do(t, "power", "off", "alpha", "beta", "alpha")
	b.do(t, "power", "off", "alpha")
	b.lists(t, "[alpha(off) beta(off) gamma]")
	b.refuses(t, errs.Unavailable, "power "+b.name+" on alpha", "exec", "alpha", "true")
	b.refuses(t, errs.Unavailable, "alpha", "upgrade-criu", "gamma", "alpha")

	b.do(t, "power", "on", "alpha", "gamma")
	b.lists(t, "[alpha beta(off) gamma]")
	if b.bootID(t, "alpha") == alpha || b.bootID(t, "gamma") != gamma {
		t.Error("alpha should have booted again, and gamma, which was on, should not")
	}
	b.do(t, "exec", "alpha", "sh", "-ec", "test -e /root/on-disk; test ! -e /run/in-memory; ping -c 1 -w 60 10.77.0.3")
	b.leavesNothing(t)
}
