package criu

import (
	"context"
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/unix"
)

func TestWorkThatGetsFurtherMayTakeAnyTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		begin, stands := time.Now(), 90*time.Minute
		ctx, cancel := untilStalled(t.Context(), 0, func() uint64 { return uint64(min(time.Since(begin), stands) / (50 * time.Second)) })
		defer cancel()
		<-ctx.Done()
		if took := time.Since(begin); took < stands || took > stands+2*stallTimeout {
			t.Errorf("it ended after %s, and stood still after %s", took, stands)
		}
		if err := context.Cause(ctx); !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "no further for 1m0s") {
			t.Errorf("it says %v", err)
		}
	})
}

// TestAKernelWithoutCgroupKillIsNoEmptyCgroup: its directory is there, and the file is not.
func TestAKernelWithoutCgroupKillIsNoEmptyCgroup(t *testing.T) {
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "cgroup.procs"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if err := kill(t.Context(), dir); err == nil {
		t.Error("nothing was killed, and it says that all is dead")
	}
	if err := kill(t.Context(), filepath.Join(dir, "gone")); err != nil {
		t.Errorf("a cgroup that is gone: %v", err)
	}
	for release, can := range map[string]bool{"5.10.0-28-amd64": false, "5.13.19": false, "5.14.0-427.el9": true, "6.12.41+deb13-amd64": true, "7.0": true, "": true} {
		if killsCgroups(release) != can {
			t.Errorf("Linux %q: got %t", release, !can)
		}
	}
}

// TestAPortIsFreeForARestartAfterContinue: a server goes on after a dump has left it stopped, and is restarted.
func TestAPortIsFreeForARestartAfterContinue(t *testing.T) {
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	client, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	server, err := l.Accept()
	if err != nil {
		t.Fatal(err)
	}
	file, err := server.(*net.TCPConn).File()
	if err != nil {
		t.Fatal(err)
	}
	server.Close()
	keeps := exec.Command("sleep", "1000") // a tree with the connection
	keeps.ExtraFiles = []*os.File{file}
	if err := keeps.Start(); err != nil {
		t.Fatal(err)
	}
	defer func() { _ = keeps.Process.Kill(); _ = keeps.Wait() }()
	if err := unix.SetsockoptInt(int(file.Fd()), unix.IPPROTO_TCP, unix.TCP_REPAIR, 1); err != nil {
		t.Fatal(err)
	}
	if err := Unrepair(keeps.Process.Pid); err != nil {
		t.Fatal(err)
	}
	file.Close()
	_ = keeps.Process.Kill()
	_ = keeps.Wait() // the server's end closed first: it stays for a minute
	l.Close()
	again, err := net.Listen("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	again.Close()
}
