package manager

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"

	"drover/internal/errs"
	"drover/internal/linux/osfile"
)

// ShimDir is a directory, 0700, that has the CRIU shim and its socket. It goes first in the PATH of a container's manager.
type ShimDir string

// ShimRequest describes the restore that a runtime asked the CRIU shim for.
type ShimRequest struct {
	Root    string // where the runtime has mounted the container's root
	Runtime int    // its pid; it has the container's standard streams
}

// ShimTerms are the worker's answer to a ShimRequest. Afterwards the same socket serves as an engine.Launcher.
type ShimTerms struct {
	Manager int // pid of the command that waits for the runtime; its death cancels the restore
}

func (d ShimDir) real() string { return filepath.Join(string(d), "real-criu") }

// Make creates the directory, and replaces an earlier one. criu is the path of the real CRIU, or "" to search PATH.
func (d ShimDir) Make(criu string) error {
	own, err := os.Executable()
	if err == nil {
		_, err = exec.LookPath(own) // a runtime would pass over a link that leads nowhere
	}
	if err == nil {
		criu, err = exec.LookPath(cmp.Or(criu, "criu"))
	}
	if err == nil {
		err = errors.Join(os.RemoveAll(string(d)), os.MkdirAll(string(d), 0o700),
			os.Symlink(own, filepath.Join(string(d), ShimName)), os.Symlink(criu, d.real()))
	}
	if err != nil {
		return errs.New(errs.Failed, "set up the stand-in for criu: %w", err)
	}
	return nil
}

// atSocket calls f with the socket's address. An address may have at most 107 bytes, so it leads through a descriptor
// of the directory.
func (d ShimDir) atSocket(f func(*net.UnixAddr) error) error {
	dir, err := os.Open(string(d))
	if err != nil {
		return err
	}
	defer dir.Close()
	return f(&net.UnixAddr{Net: "unixpacket", Name: fmt.Sprintf("/proc/self/fd/%d/socket", dir.Fd())})
}

// Await calls start, which makes a runtime restore a container, and returns once the CRIU shim is waiting. Closing the
// connection fails that restore.
func (d ShimDir) Await(ctx context.Context, start func() error) (conn *net.UnixConn, req ShimRequest, err error) {
	err = d.atSocket(func(a *net.UnixAddr) error {
		l, err := net.ListenUnix(a.Net, a)
		if err != nil {
			return err
		}
		defer l.Close()
		defer context.AfterFunc(ctx, func() { l.Close() })()
		if err = start(); err == nil {
			conn, err = l.AcceptUnix()
		}
		return err
	})
	if err != nil {
		return nil, req, cmp.Or(context.Cause(ctx), err)
	}
	accepted := conn
	defer context.AfterFunc(ctx, func() { accepted.Close() })()
	if err := receive(conn, &req); err != nil {
		conn.Close()
		return nil, req, cmp.Or(context.Cause(ctx), err)
	}
	return conn, req, nil
}

// receive reads one packet.
func receive(conn net.Conn, v any) error {
	b := make([]byte, 32<<10)
	n, err := osfile.ReadMessage(conn, b)
	if err != nil {
		return err
	}
	return json.Unmarshal(b[:n], v)
}
