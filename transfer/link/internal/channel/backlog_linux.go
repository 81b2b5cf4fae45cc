package channel

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// Backlog returns how many written bytes of the TCP connection under c wait for the network. Bytes that wait only
// because the peer does not read are not counted. It implements transfer.Backlogged.
func (c *Conn) Backlog() (bytes int, known bool) {
	socket, ok := c.under.Conn.(syscall.Conn)
	if !ok {
		return 0, false
	}
	raw, err := socket.SyscallConn()
	if err != nil {
		return 0, false
	}
	_ = raw.Control(func(fd uintptr) { // a closed connection has no known backlog
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if known = err == nil; known && info.Unacked > 1 { // the last segment's acknowledgement may be delayed
			bytes = int(info.Unacked*info.Snd_mss + info.Notsent_bytes)
		}
	})
	return bytes, known
}
