package criu

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"testing"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/linux/thread"
)

func TestADumpDuringALookupOfANameIsTriedAgain(t *testing.T) {
	root, at := t.TempDir(), &net.UnixAddr{Name: "/run/systemd/userdb/io.systemd.DynamicUser"}
	var server *net.UnixListener
	var client *os.File
	err := thread.Doomed(func() error { return unix.Unshare(unix.CLONE_FS) }, func() (err error) {
		if err := errors.Join(os.MkdirAll(root+"/run/systemd/userdb", 0o700), unix.Chroot(root)); err != nil {
			return err
		}
		if server, err = net.ListenUnix("unix", at); err != nil {
			return err
		}
		server.SetUnlinkOnClose(false) // outside this thread, the path is the machine's
		t.Cleanup(func() { server.Close() })
		c, err := net.DialUnix("unix", nil, at)
		if err != nil {
			return err
		}
		defer c.Close()
		client, err = c.File()
		return err
	})
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	expect := func(what string, want error, files ...*os.File) {
		t.Helper()
		cmd := exec.Command("sleep", "3600")
		cmd.ExtraFiles = files
		if err := cmd.Start(); err != nil {
			t.Fatal(err)
		}
		defer func() { _, _ = cmd.Process.Kill(), cmd.Wait() }()
		if _, err := externalUnixSockets(engine.Tree{Pid: cmd.Process.Pid}, engine.Options{HostSockets: []string{"/run/nscd/socket"}}); !errors.Is(err, want) {
			t.Errorf("%s: %v", what, err)
		}
	}
	expect("before it is accepted", engine.ErrMoment, client)
	accepted, err := server.Accept()
	if err != nil {
		t.Fatal(err)
	}
	defer accepted.Close()
	expect("after it is accepted", engine.ErrMoment, client)
	expect("of another program", nil)
}
