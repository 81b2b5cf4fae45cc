package record

import (
	"testing"

	"drover/internal/model/routes"
	"drover/internal/protocol"
)

func TestANewNetworkIsEncryptedUnlessAnAdminOrAnOlderReleaseStandsInTheWay(t *testing.T) {
	for what, c := range map[string]struct {
		before []Change
		want   routes.Encryption
	}{
		"by default":         {[]Change{Format{To: protocol.Current}}, routes.Encrypted},
		"after an order":     {[]Change{Format{To: protocol.Current}, TunnelEncrypt{Encryption: routes.Plain}}, routes.Plain},
		"during the upgrade": {[]Change{Format{To: protocol.Previous}}, routes.Pending},
	} {
		b := newBook(t).do(c.before...).do(NetworkAdd{inner})
		if got := b.RoutesSince(routes.Version{}).Tunnel.Encryption; got != c.want {
			t.Errorf("%s, the hosts are told %q", what, got)
		}
	}
}

func TestAHostCannotTakeTheKeyOfAnother(t *testing.T) {
	first := routes.Member{Tunnel: tunnelAt(1), Key: routes.Key{1}}
	b := networked(t).do(HostTunnel{"a", first}, HostTunnel{"b", routes.Member{Tunnel: tunnelAt(2), Key: routes.Key{2}}})
	if _, isNews := b.TunnelNews("a", first); isNews {
		t.Error("a key is recorded twice")
	}
	if news, _ := b.TunnelNews("b", routes.Member{Tunnel: tunnelAt(3), Key: first.Key}); b.do(news).Hosts["b"].Tunnel.Key != (routes.Key{2}) {
		t.Errorf("the record has %+v", b.Hosts["b"].Tunnel)
	}
}
