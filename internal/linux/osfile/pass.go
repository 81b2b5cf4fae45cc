package osfile

import (
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// This file sends and receives packets with file descriptors (SCM_RIGHTS) on Unix sockets.

// SendFDs writes one packet with copies of the descriptors.
func SendFDs(c *net.UnixConn, data []byte, fds ...int) error {
	_, _, err := c.WriteMsgUnix(data, rights(fds), nil)
	return err
}

// SendFiles is SendFDs for open files. It calls their Fd method, which can switch them to blocking mode.
func SendFiles(c *net.UnixConn, data []byte, files ...*os.File) error {
	defer runtime.KeepAlive(files)
	fds := make([]int, len(files))
	for i, f := range files {
		fds[i] = int(f.Fd())
	}
	return SendFDs(c, data, fds...)
}

// TrySendFDs is SendFDs without waiting: it returns unix.EAGAIN if the socket's buffer is full.
func TrySendFDs(c *net.UnixConn, data []byte, fds ...int) error {
	return Control(c, func(fd int) error {
		_, err := unix.SendmsgN(fd, data, rights(fds), nil, unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL)
		return err
	})
}

func rights(fds []int) []byte {
	if len(fds) == 0 {
		return nil
	}
	return unix.UnixRights(fds...)
}

// Packet is a received packet.
type Packet struct {
	Data      []byte // a prefix of the buffer given to ReceiveFDs
	FDs       []int  // close-on-exec; the caller must close them
	Truncated bool   // data or descriptors did not fit and were dropped
}

// ReceiveFDs reads one packet into buf, with space for at least maxFDs descriptors. Alignment can leave space for one
// more. On error there are no descriptors to close.
func ReceiveFDs(c *net.UnixConn, buf []byte, maxFDs int) (Packet, error) {
	oob := make([]byte, unix.CmsgSpace(4*maxFDs))
	n, oobn, flags, _, err := c.ReadMsgUnix(buf, oob) // passes MSG_CMSG_CLOEXEC
	if mayBeEarly(err) {
		n, oobn, flags, _, err = c.ReadMsgUnix(buf, oob)
	}
	if err != nil {
		return Packet{}, err
	}
	messages, err := unix.ParseSocketControlMessage(oob[:oobn])
	if err != nil {
		return Packet{}, fmt.Errorf("read descriptors: %w", err)
	}
	p := Packet{Data: buf[:n], Truncated: flags&(unix.MSG_TRUNC|unix.MSG_CTRUNC) != 0}
	for _, m := range messages {
		if fds, err := unix.ParseUnixRights(&m); err == nil { // other control messages are ignored
			p.FDs = append(p.FDs, fds...)
		}
	}
	return p, nil
}

// ReadMessage reads one packet that has no descriptors.
func ReadMessage(c net.Conn, buf []byte) (int, error) {
	n, err := c.Read(buf)
	if mayBeEarly(err) {
		return c.Read(buf)
	}
	return n, err
}

// mayBeEarly reports whether a read may have told of the other end's closing while its packets are still queued. The
// next read is reliable.
//
// ECONNRESET comes first if that end has left a packet unread. EOF comes first if it sends and closes between the
// kernel's look at the queue and its look at the socket's state (__unix_dgram_recvmsg).
func mayBeEarly(err error) bool { return errors.Is(err, unix.ECONNRESET) || errors.Is(err, io.EOF) }

// Files wraps the descriptors in files, which then own them. Call it at most once.
func (p Packet) Files() (files []*os.File) {
	for _, fd := range p.FDs {
		files = append(files, os.NewFile(uintptr(fd), "received"))
	}
	return files
}
