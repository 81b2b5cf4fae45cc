package criu

import (
	"errors"
	"fmt"
	"io"
	"net"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"drover/internal/linux/osfile"
	"drover/internal/linux/socktab"
)

func TestALockedConnectionNeitherSendsNorReceives(t *testing.T) {
	for _, address := range []string{"127.0.0.1:0", "[::1]:0"} {
		err := onDoomedThread([]func() error{
			func() error { return unix.Unshare(unix.CLONE_NEWNET) },
			func() error { return netlink.LinkSetUp(&netlink.Device{LinkAttrs: netlink.LinkAttrs{Index: 1}}) },
			func() error { return lockOneOfTwo(address) },
		})
		if err != nil {
			t.Errorf("%s: %v", address, err)
		}
	}
}

// lockOneOfTwo locks the server's end of one connection. Loopback delivers a segment before the call that sends it returns.
func lockOneOfTwo(address string) error {
	listener, err := net.Listen("tcp", address)
	if err != nil {
		return err
	}
	defer listener.Close()
	var ends []*net.TCPConn // a client, its server, and the same again
	for range 2 {
		client, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			return err
		}
		defer client.Close()
		server, err := listener.Accept()
		if err != nil {
			return err
		}
		defer server.Close()
		ends = append(ends, client.(*net.TCPConn), server.(*net.TCPConn))
	}
	locked := socktab.TCP{Local: ends[1].LocalAddr().(*net.TCPAddr).AddrPort(), Remote: ends[1].RemoteAddr().(*net.TCPAddr).AddrPort()}
	if err := addConnectionLock(lockPrefix+"test", []socktab.TCP{locked}); err != nil {
		return err
	}
	for _, end := range ends {
		if _, err := end.Write([]byte{1}); err != nil {
			return err
		}
	}
	_, first := io.ReadFull(ends[2], make([]byte, 1))
	_, second := io.ReadFull(ends[3], make([]byte, 1))
	err = errors.Join(first, second)
	for i, end := range ends[:2] {
		err = errors.Join(err, osfile.Control(end, func(fd int) error {
			if n, err := unix.IoctlGetInt(fd, unix.SIOCINQ); err != nil || n > 0 {
				return fmt.Errorf("end %d of the locked connection has received %d bytes: %w", i, n, err)
			}
			return nil
		}))
	}
	if err := errors.Join(err, removeLocks("", lockPrefix+"test")); err != nil {
		return err
	}
	_, first = io.ReadFull(ends[0], make([]byte, 1))
	_, second = io.ReadFull(ends[1], make([]byte, 1))
	return errors.Join(first, second)
}
