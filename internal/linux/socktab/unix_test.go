package socktab

import (
	"testing"

	"golang.org/x/sys/unix"
)

// TestUnixSocketsOfAnyTypeAreFoundWithTheirPeers: what logs to the journal has a stream, and much else on a host has datagram sockets.
func TestUnixSocketsOfAnyTypeAreFoundWithTheirPeers(t *testing.T) {
	inode := func(fd int) uint32 {
		var st unix.Stat_t
		if err := unix.Fstat(fd, &st); err != nil {
			t.Fatal(err)
		}
		return uint32(st.Ino)
	}
	var pairs [][2]int
	for range 20 {
		for _, kind := range []int{unix.SOCK_DGRAM, unix.SOCK_STREAM, unix.SOCK_SEQPACKET} {
			pair, err := unix.Socketpair(unix.AF_UNIX, kind|unix.SOCK_CLOEXEC, 0)
			if err != nil {
				t.Fatal(err)
			}
			defer unix.Close(pair[0])
			defer unix.Close(pair[1])
			pairs = append(pairs, pair)
		}
	}
	peers, err := ListUnix()
	if err != nil {
		t.Fatal(err)
	}
	for i, p := range pairs {
		if peers[inode(p[0])].Peer != inode(p[1]) || peers[inode(p[1])].Peer != inode(p[0]) {
			t.Errorf("pair %d: the peer of %d is %d, not %d", i, inode(p[0]), peers[inode(p[0])].Peer, inode(p[1]))
		}
	}
}
