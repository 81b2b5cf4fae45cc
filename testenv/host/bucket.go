package host

import (
	"errors"
	"fmt"
	"time"

	"github.com/vishvananda/netlink"
)

// bucket is a veth pair whose ends limit the rate with the kernel's token bucket filter. Unlike a relay, it takes hardly
// any CPU time from the hosts.
type bucket struct {
	segment *segment
	ends    []netlink.Link
}

// addBucket joins a bridge to the segment's bridge. It returns unix.ENOENT if the kernel has no such filter.
func (s *segment) addBucket(near, far string, bridge netlink.Link, shape Shape) (*bucket, error) {
	pair := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: near}, PeerName: far}
	if err := s.net.LinkAdd(pair); err != nil {
		return nil, fmt.Errorf("add veth %s: %w", near, err)
	}
	peer, err := s.net.LinkByName(far)
	b := &bucket{segment: s, ends: []netlink.Link{pair, peer}}
	if err == nil {
		err = b.set(shape)
	}
	if err == nil {
		err = s.connect(near, bridge)
	}
	if err == nil {
		err = s.connect(far, s.bridge)
	}
	if err != nil {
		return nil, errors.Join(err, b.close())
	}
	return b, nil
}

func (b *bucket) set(s Shape) error {
	const frame = 1514                                    // the filter does not count perFrame
	rate := uint64(s.Rate/8) * frame / (frame + perFrame) // bytes a second
	during := func(d time.Duration) uint32 { return uint32(min(float64(rate)*d.Seconds(), 1<<30)) }
	for _, end := range b.ends {
		err := b.segment.net.QdiscReplace(&netlink.Tbf{
			QdiscAttrs: netlink.QdiscAttrs{LinkIndex: end.Attrs().Index, Handle: netlink.MakeHandle(1, 0), Parent: netlink.HANDLE_ROOT},
			Rate:       rate, Limit: during(queueTime),
			Buffer: netlink.Xmittime(rate, 2*largestFrame+during(200*time.Microsecond)), // room for a late timer
		})
		if err != nil {
			return fmt.Errorf("limit the rate of %s: %w", end.Attrs().Name, err)
		}
	}
	return nil
}

func (b *bucket) close() error { return b.segment.net.LinkDel(b.ends[0]) }
