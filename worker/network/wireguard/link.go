package wireguard

import (
	"context"
	"errors"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"os/exec"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"
	"golang.zx2c4.com/wireguard/wgctrl"

	"drover/internal/errs"
	"drover/internal/model/routes"
	"drover/worker/network"
)

// LinkName is the name of the WireGuard link in its namespace.
const LinkName = "drover-wg"

// Config is the state that a Link should have.
type Config struct {
	Key  PrivateKey
	Port int
	MTU  int
	Own  routes.Member
	// Peers are the other hosts. Those without a key are ignored.
	Peers []routes.Member
}

// AddressOf returns a host's address on the link.
func AddressOf(m routes.Member) netip.Addr {
	return routes.HostAddress(m.Number, netip.IPv4Unspecified())
}

// Link is a host's WireGuard link with its namespace. All its state outlives the worker. Apply and Remove must not run
// concurrently.
type Link struct {
	NetNS string // the path to which the namespace is bound
	// Start starts a helper process that outlives the worker.
	Start func(*exec.Cmd) error

	endpoints map[routes.Key]netip.AddrPort // as last applied, the host's own too
}

// Available returns an error if this host can have no Link. It may load a kernel module.
func Available() error {
	if _, err := netlink.GenlFamilyGet("wireguard"); err == nil {
		return nil
	}
	f, err := os.OpenFile(Path, os.O_RDWR, 0)
	if err != nil {
		return unavailable(err)
	}
	return f.Close()
}

func unavailable(err error) error {
	return errs.New(errs.Refused, "the kernel has neither WireGuard nor tun devices: %w", err).
		WithNext("load the module wireguard; only if the links between the hosts are private: drover network encryption off")
}

// Apply brings the link into a state, from any other. It keeps the sessions with the peers that have not changed.
func (l *Link) Apply(cfg Config) error {
	if err := network.CreateEmpty(l.NetNS); err != nil {
		return err
	}
	if l.lacksLink(cfg) {
		if err := l.makeLink(cfg); err != nil {
			return err
		}
	}
	return l.configure(cfg)
}

// Lacks names a part of a state that the link does not have, or returns "". It may run beside Apply.
func (l *Link) Lacks(cfg Config) string {
	if l.lacksLink(cfg) {
		return "the link " + LinkName
	}
	if !l.isConfigured(cfg) {
		return "the keys of link " + LinkName
	}
	return ""
}

// Exists reports whether there is anything to Remove.
func (l *Link) Exists() bool {
	_, namespace := os.Lstat(l.NetNS)
	_, server := os.Lstat(controlSocket)
	return namespace == nil || server == nil
}

// Remove removes the link and its namespace, and frees the UDP port.
func (l *Link) Remove() error {
	l.endpoints = nil
	return errors.Join(l.removeLink(), network.Delete(context.Background(), l.NetNS))
}

// AddOver makes a link of the host whose own packets leave through the WireGuard link.
func (l *Link) AddOver(link netlink.Link) error {
	host, err := netns.Get()
	if err != nil {
		return err
	}
	defer host.Close()
	link.Attrs().Namespace = netlink.NsFd(host)
	return network.Within(l.NetNS, func() error { return netlink.LinkAdd(link) })
}

// Carries reports whether AddOver has made a link of the host.
func (l *Link) Carries(link netlink.Link) bool {
	ns, err := os.Open(l.NetNS)
	if err != nil {
		return false
	}
	defer ns.Close()
	id, err := netlink.GetNetNsIdByFd(int(ns.Fd()))
	return err == nil && id >= 0 && id == link.Attrs().NetNsID
}

// lacksLink reports whether the link is missing, or differs in anything but keys and peers.
func (l *Link) lacksLink(cfg Config) bool {
	var complete bool
	_ = network.Within(l.NetNS, func() error { // what cannot be read is made anew
		link, err := netlink.LinkByName(LinkName)
		if err != nil {
			return err
		}
		addresses, err := netlink.AddrList(link, unix.AF_INET)
		isUp := link.Attrs().Flags&net.FlagUp != 0
		hasAddress := len(addresses) == 1 && addresses[0].IP.Equal(AddressOf(cfg.Own).AsSlice())
		complete = isUp && hasAddress && link.Attrs().MTU == cfg.MTU && (link.Type() == "wireguard" || serverIsCurrent())
		return err
	})
	return !complete
}

// makeLink replaces the link by one without keys.
func (l *Link) makeLink(cfg Config) error {
	if err := l.removeLink(); err != nil {
		return err
	}
	ns, err := os.Open(l.NetNS)
	if err != nil {
		return err
	}
	defer ns.Close()
	attrs := netlink.NewLinkAttrs()
	attrs.Name = LinkName
	attrs.Namespace = netlink.NsFd(ns.Fd()) // the UDP socket stays in the namespace that has made the link
	err = netlink.LinkAdd(&netlink.Wireguard{LinkAttrs: attrs})
	if errors.Is(err, unix.EOPNOTSUPP) {
		err = l.startServer(cfg.MTU)
	}
	if err != nil {
		return errs.Wrap(err, "make link %s", LinkName)
	}
	err = network.Within(l.NetNS, func() error {
		link, err := netlink.LinkByName(LinkName)
		if err != nil {
			return err
		}
		own := AddressOf(cfg.Own)
		address := &netlink.Addr{IPNet: ipNet(netip.PrefixFrom(own, routes.HostRange(own).Bits()))}
		return errors.Join(netlink.LinkSetMTU(link, cfg.MTU), netlink.AddrAdd(link, address), netlink.LinkSetUp(link))
	})
	return errs.WrapAs(errs.Failed, err, "set up link %s", LinkName)
}

func (l *Link) removeLink() error {
	if err := stopServer(); err != nil {
		return err
	}
	err := network.Within(l.NetNS, func() error {
		link, err := netlink.LinkByName(LinkName)
		if err != nil {
			return nil //nolint:nilerr // it is gone
		}
		return errs.Except(netlink.LinkDel(link), unix.ENODEV)
	})
	if err != nil && errs.KindOf(err) != errs.NotFound {
		return errs.New(errs.Failed, "remove link %s: %w", LinkName, err)
	}
	return errs.Except(os.Remove(controlSocket), fs.ErrNotExist)
}

// control runs f with a client for the link.
func (l *Link) control(f func(*wgctrl.Client) error) error {
	return network.Within(l.NetNS, func() error {
		c, err := wgctrl.New()
		if err != nil {
			return err
		}
		defer c.Close()
		return f(c)
	})
}

func ipNet(p netip.Prefix) *net.IPNet {
	return &net.IPNet{IP: p.Addr().AsSlice(), Mask: net.CIDRMask(p.Bits(), p.Addr().BitLen())}
}
