package sockets

import (
	"errors"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// FixSegments gives the processes' restored TCP connections their full segment size.
//
// CRIU can tell the kernel the peer's limit only after connect, which has by then computed the size from the default
// limit: 524 bytes for IPv4. The kernel computes it again when the socket's IP options are set. A restored socket has
// none, so setting none changes nothing else.
func FixSegments(pids []int) error {
	err := eachAtOnce(pids, func(s socket) error {
		if s.kind != unix.SOCK_STREAM || s.protocol != unix.IPPROTO_TCP {
			return nil
		}
		peer, err := unix.Getpeername(s.fd)
		if err != nil {
			return nil //nolint:nilerr // it is not connected
		}
		if six, ok := peer.(*unix.SockaddrInet6); !ok || isMapped(six.Addr) {
			return unix.SetsockoptString(s.fd, unix.SOL_IP, unix.IP_OPTIONS, "")
		}
		// IPv6 recomputes the size only for a list of options that is not empty. So set an empty SCM_RIGHTS message,
		// which IPv6 ignores, and then clear the list.
		skipped := string(unix.UnixRights())
		return errors.Join(
			unix.SetsockoptString(s.fd, unix.SOL_IPV6, unix.IPV6_2292PKTOPTIONS, skipped),
			unix.SetsockoptString(s.fd, unix.SOL_IPV6, unix.IPV6_2292PKTOPTIONS, ""))
	})
	return errs.WrapAs(errs.Failed, err, "set the segment size of restored connections")
}

func isMapped(a [16]byte) bool { return [12]byte(a[:12]) == [12]byte{10: 0xff, 11: 0xff} }
