package wireguard

import (
	"net"
	"net/netip"
	"time"

	"golang.zx2c4.com/wireguard/wgctrl"
	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"drover/internal/errs"
	"drover/internal/model/routes"
)

// keepAlive makes a new peer shake hands at once. Without it, a host that has booted or changed its key would get no
// packets until the others have waited 15 s for an answer.
const keepAlive = 25 * time.Second

// configure gives the link its key, port and peers.
func (l *Link) configure(cfg Config) error {
	err := l.control(func(c *wgctrl.Client) error {
		have, err := c.Device(LinkName)
		if err != nil {
			return err
		}
		if have.ListenPort != cfg.Port { // first, or the handshakes would come from another port
			if err := c.ConfigureDevice(LinkName, wgtypes.Config{ListenPort: &cfg.Port}); err != nil {
				return errs.New(errs.Refused, "open UDP port %d: %w", cfg.Port, err).WithNext("set another tunnel_port in the worker's configuration")
			}
		}
		return c.ConfigureDevice(LinkName, changes(have, cfg, l.endpoints))
	})
	if err != nil {
		return errs.Wrap(err, "configure link %s", LinkName)
	}
	l.endpoints = map[routes.Key]netip.AddrPort{cfg.Key.Public(): cfg.Own.Tunnel}
	for _, m := range cfg.Peers {
		l.endpoints[m.Key] = m.Tunnel
	}
	return nil
}

func (l *Link) isConfigured(cfg Config) (is bool) {
	_ = l.control(func(c *wgctrl.Client) error { // what cannot be read is configured again
		have, err := c.Device(LinkName)
		if err == nil {
			needed := changes(have, cfg, nil)
			is = have.ListenPort == cfg.Port && !needed.ReplacePeers && len(needed.Peers) == 0
		}
		return err
	})
	return is
}

// changes returns what turns the key and the peers of a device into those of cfg. former has the endpoints that were
// applied last.
//
// WireGuard answers where a peer's last packet came from, so a packet on its way would bring back a former endpoint. A
// new endpoint at either end therefore ends the session.
func changes(have *wgtypes.Device, cfg Config, former map[routes.Key]netip.AddrPort) (c wgtypes.Config) {
	moved := func(key routes.Key, now netip.AddrPort) bool {
		was, known := former[key]
		return known && was != now
	}
	own := cfg.Key.Public()
	if routes.Key(have.PublicKey) != own || moved(own, cfg.Own.Tunnel) {
		c.PrivateKey = new(wgtypes.Key(cfg.Key))
		c.ReplacePeers = true
	}
	missing := map[routes.Key]routes.Member{}
	for _, m := range cfg.Peers {
		if !m.Key.IsZero() && m.Key != own {
			missing[m.Key] = m
		}
	}
	for _, p := range have.Peers {
		m, wanted := missing[routes.Key(p.PublicKey)]
		switch {
		case c.ReplacePeers:
		case wanted && !moved(m.Key, m.Tunnel) && len(p.AllowedIPs) == 1 && p.AllowedIPs[0].String() == allowedOf(m).String():
			delete(missing, m.Key)
		default:
			c.Peers = append(c.Peers, wgtypes.PeerConfig{PublicKey: p.PublicKey, Remove: true})
		}
	}
	for _, m := range missing {
		c.Peers = append(c.Peers, wgtypes.PeerConfig{
			PublicKey: wgtypes.Key(m.Key), Endpoint: net.UDPAddrFromAddrPort(m.Tunnel),
			AllowedIPs: []net.IPNet{*allowedOf(m)}, PersistentKeepaliveInterval: new(keepAlive),
		})
	}
	return c
}

// allowedOf returns the only source address that a peer may use.
func allowedOf(m routes.Member) *net.IPNet {
	addr := AddressOf(m)
	return ipNet(netip.PrefixFrom(addr, addr.BitLen()))
}
