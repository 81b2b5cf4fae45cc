package host

import (
	"bytes"
	"encoding/binary"
	"net"
	"os"
	"sync/atomic"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// Capture reads all frames on a host's link, as somebody with access to the wire would.
type Capture struct {
	socket       *os.File
	frames, hits atomic.Int64
}

// Capture begins to look for a text in the frames that eth0 sends and receives. The caller closes the result.
func (h *Host) Capture(text string) (*Capture, error) {
	c := &Capture{}
	err := h.inNetwork(func() error {
		link, err := net.InterfaceByName("eth0")
		if err != nil {
			return err
		}
		fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, 0)
		if err != nil {
			return err
		}
		c.socket = os.NewFile(uintptr(fd), "capture")
		all := binary.NativeEndian.Uint16(binary.BigEndian.AppendUint16(nil, unix.ETH_P_ALL))
		return unix.Bind(fd, &unix.SockaddrLinklayer{Protocol: all, Ifindex: link.Index})
	})
	if err != nil {
		c.Close()
		return nil, errs.New(errs.Failed, "capture the link of host %s: %w", h.Name, err)
	}
	go c.read([]byte(text))
	return c, nil
}

func (c *Capture) read(text []byte) {
	frame := make([]byte, 1<<17)
	for n, err := c.socket.Read(frame); err == nil; n, err = c.socket.Read(frame) {
		if bytes.Contains(frame[:n], text) {
			c.hits.Add(1)
		}
		c.frames.Add(1)
	}
}

// Seen returns how many frames have passed, and how many of them had the text.
func (c *Capture) Seen() (frames, hits int64) { return c.frames.Load(), c.hits.Load() }

// Close ends the reading.
func (c *Capture) Close() { c.socket.Close() }
