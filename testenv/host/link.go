package host

import (
	"cmp"
	"crypto/sha256"
	"errors"
	"fmt"
	"net"
	"sync"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// Link is the veth pair of a host's eth0. The outer end is in the segment's bridge. While the link is shaped, it is in
// a separate bridge that a shaper connects to the segment. eth0 itself never changes.
type Link struct {
	host    *Host
	index   int
	segment *segment
	home    *netlink.Bridge // the segment's, or its own if it is behind a router

	mu    sync.Mutex
	end   netlink.Link // the end outside the host; nil when unplugged
	shape Shape
	cut   bool
	detour
}

// detour is what a shaped link goes through.
type detour struct {
	bridge   *netlink.Bridge // the cable's own
	shaper   shaper
	rateOnly bool // of the shape that it was built for
}

// shaper applies a shape to the frames between two bridges: a relay or a bucket.
type shaper interface {
	set(Shape) error
	close() error
}

// plug connects a host that has just come up.
func (l *Link) plug(pid int) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	inside, err := netns.GetFromPid(pid)
	if err != nil {
		return fmt.Errorf("open the host's network: %w", err)
	}
	defer inside.Close()
	o := l.host.Options
	if o.Router != nil && l.home == l.segment.bridge {
		if err := l.behindRouter(); err != nil {
			return err
		}
	}
	name := fmt.Sprintf("cable%d", l.index)
	pair := &netlink.Veth{
		LinkAttrs: netlink.LinkAttrs{Name: name}, PeerName: "eth0",
		PeerNamespace: netlink.NsFd(inside), PeerHardwareAddr: l.mac(),
	}
	if err := l.segment.net.LinkAdd(pair); err != nil {
		return fmt.Errorf("add its cable: %w", err)
	}
	if l.end, err = l.segment.net.LinkByName(name); err != nil {
		return fmt.Errorf("find its cable: %w", err)
	}
	l.shape, l.cut = Shape{}, false
	if err := l.segment.net.LinkSetMaster(l.end, l.home); err != nil {
		return fmt.Errorf("plug its cable in: %w", err)
	}
	if err := l.segment.net.LinkSetUp(l.end); err != nil {
		return fmt.Errorf("start its cable: %w", err)
	}
	if err := cmp.Or(startLink(inside, "lo", ""), startLink(inside, "eth0", o.Address)); err != nil || o.Gateway == "" {
		return err
	}
	return setGateway(inside, o.Gateway)
}

// mac is an address that stays the same when the host is booted again.
func (l *Link) mac() net.HardwareAddr {
	sum := sha256.Sum256([]byte(l.host.bed.ID + "/" + l.host.Name))
	return net.HardwareAddr{0x02, sum[0], sum[1], sum[2], sum[3], byte(l.index)}
}

// unplug removes the cable of a host that went down; its veth may be gone already.
func (l *Link) unplug() error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.end == nil {
		return nil
	}
	err := l.segment.net.LinkDel(l.end)
	if errors.Is(err, unix.ENODEV) || errors.Is(err, unix.EINVAL) {
		err = nil
	}
	l.end = nil
	return errors.Join(err, l.removeDetour())
}

// Set shapes the link in both directions; Shape{} turns shaping off. Turning it on or off loses the frames in flight.
// So does a change between a bucket and a relay.
func (l *Link) Set(s Shape) error {
	if err := s.check(); err != nil {
		return err
	}
	return l.change(func() { l.shape = s })
}

// Cut makes the link lose every frame, silently: eth0 keeps its carrier, as when a switch further on fails.
func (l *Link) Cut() error { return l.change(func() { l.cut = true }) }

// Heal ends a Cut; the link has its shape again.
func (l *Link) Heal() error { return l.change(func() { l.cut = false }) }

func (l *Link) change(edit func()) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.end == nil {
		return errs.New(errs.Unavailable, "link of host %s: the host is down", l.host.Name).WithNext("boot it")
	}
	edit()
	if err := l.route(); err != nil {
		return errs.New(errs.Failed, "link of host %s: %w", l.host.Name, err)
	}
	return nil
}

// route leads the cable to where its shape and cut want it.
func (l *Link) route() error {
	if l.shape == (Shape{}) || l.rateOnly != l.shape.rateOnly() {
		if err := l.removeDetour(); err != nil {
			return err
		}
	}
	if l.shape != (Shape{}) && l.shaper == nil {
		if err := l.addDetour(); err != nil {
			return errors.Join(err, l.removeDetour())
		}
	}
	if l.shaper != nil {
		if err := l.shaper.set(l.shape); err != nil {
			return err
		}
	}
	switch {
	case l.cut:
		return l.segment.net.LinkSetNoMaster(l.end)
	case l.shaper != nil:
		return l.segment.net.LinkSetMaster(l.end, l.bridge)
	default:
		return l.segment.net.LinkSetMaster(l.end, l.home)
	}
}

// addDetour builds: cable – own bridge – shaper – segment's bridge.
func (l *Link) addDetour() (err error) {
	if l.bridge, err = l.segment.addBridge(fmt.Sprintf("stub%d", l.index)); err != nil {
		return err
	}
	nearName, farName := fmt.Sprintf("near%d", l.index), fmt.Sprintf("far%d", l.index)
	if l.rateOnly = l.shape.rateOnly(); l.rateOnly {
		b, err := l.segment.addBucket(nearName, farName, l.bridge, l.shape)
		if err == nil {
			l.shaper = b
		}
		if !errors.Is(err, unix.ENOENT) {
			return err
		}
	}
	near, err := l.segment.addTap(nearName, l.bridge)
	if err != nil {
		return err
	}
	far, err := l.segment.addTap(farName, l.home)
	if err != nil {
		near.Close()
		return err
	}
	l.shaper = startRelay(near, far)
	return nil
}

func (l *Link) removeDetour() (err error) {
	if l.shaper != nil {
		err = l.shaper.close()
	}
	if l.bridge != nil {
		err = errors.Join(err, l.segment.net.LinkDel(l.bridge))
	}
	l.detour = detour{}
	return err
}

// Relayed reports whether a relay shapes the link.
func (l *Link) Relayed() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	_, is := l.shaper.(*relay)
	return is
}
