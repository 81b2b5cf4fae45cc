package wireguard

import (
	"net"
	"net/netip"
	"testing"

	"golang.zx2c4.com/wireguard/wgctrl/wgtypes"

	"drover/internal/model/routes"
)

func TestOnlyTheSessionsOfWhatHasChangedEnd(t *testing.T) {
	at, elsewhere := netip.MustParseAddrPort("10.0.0.1:7203"), netip.MustParseAddrPort("10.0.0.9:7203")
	key, peer := PrivateKey(newKey()), routes.Member{Number: 2, Tunnel: at, Key: routes.Key{2}}
	have := &wgtypes.Device{
		PublicKey: wgtypes.Key(key.Public()), Peers: []wgtypes.Peer{{PublicKey: wgtypes.Key(peer.Key), AllowedIPs: []net.IPNet{*allowedOf(peer)}}},
	}
	former := map[routes.Key]netip.AddrPort{key.Public(): at, peer.Key: at}
	type outcome struct {
		all            bool
		removed, added int
	}
	for what, c := range map[string]struct {
		change func(*Config)
		want   outcome
	}{
		"nothing":              {func(*Config) {}, outcome{}},
		"a host without a key": {func(c *Config) { c.Peers = append(c.Peers, routes.Member{Number: 3}) }, outcome{}},
		"a new host":           {func(c *Config) { c.Peers = append(c.Peers, routes.Member{Number: 3, Key: routes.Key{3}}) }, outcome{added: 1}},
		"a removed host":       {func(c *Config) { c.Peers = nil }, outcome{removed: 1}},
		"a peer's key":         {func(c *Config) { c.Peers[0].Key = routes.Key{9} }, outcome{removed: 1, added: 1}},
		"a peer's address":     {func(c *Config) { c.Peers[0].Tunnel = elsewhere }, outcome{removed: 1, added: 1}},
		"a peer's number":      {func(c *Config) { c.Peers[0].Number = 9 }, outcome{removed: 1, added: 1}},
		"the own key":          {func(c *Config) { c.Key = PrivateKey(newKey()) }, outcome{all: true, added: 1}},
		"the own address":      {func(c *Config) { c.Own.Tunnel = elsewhere }, outcome{all: true, added: 1}},
	} {
		cfg := Config{Key: key, Own: routes.Member{Number: 1, Tunnel: at}, Peers: []routes.Member{peer}}
		c.change(&cfg)
		needed := changes(have, cfg, former)
		got := outcome{all: needed.ReplacePeers}
		for _, p := range needed.Peers {
			if p.Remove {
				got.removed++
			} else {
				got.added++
			}
		}
		if got != c.want {
			t.Errorf("after a change of %s: %+v", what, got)
		}
	}
}
