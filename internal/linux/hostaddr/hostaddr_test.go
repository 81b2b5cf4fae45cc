package hostaddr

import (
	"maps"
	"net/netip"
	"strings"
	"testing"
)

// host parses entries like "eth0 10.0.0.1/24 further". The role is Primary by default.
func host(entries ...string) (all []Address) {
	for _, e := range entries {
		words := append(strings.Fields(e), string(Primary))
		all = append(all, Address{netip.MustParsePrefix(words[1]), words[0], Role(words[2])})
	}
	return all
}

func TestAnAddressFindsTheOneWithItsRole(t *testing.T) {
	for name, c := range map[string]struct {
		from, to []Address
		want     map[string]string
	}{
		"a subnet counts more than the name of a link": {
			host("eth0 10.0.0.1/24", "eth1 10.1.0.1/24", "eth0 fe80::1/64", "eth1 fe80::11/64"),
			host("eth0 10.1.0.2/24", "eth1 10.0.0.2/24", "eth0 fe80::2/64", "eth1 fe80::22/64"),
			map[string]string{"10.0.0.1": "10.0.0.2", "10.1.0.1": "10.1.0.2", "fe80::1": "fe80::22", "fe80::11": "fe80::2"},
		},
		"hosts in different subnets, with other names": {
			host("eth0 10.0.0.1/24", "eth0 10.0.0.255/24 broadcast", "eth0 2001:db8:1::1/64"),
			host("ens3 10.9.0.2/24", "ens3 10.9.0.255/24 broadcast", "ens3 2001:db8:9::2/64"),
			map[string]string{"10.0.0.1": "10.9.0.2", "10.0.0.255": "10.9.0.255", "2001:db8:1::1": "2001:db8:9::2"},
		},
		"addresses of services, and one that both hosts have": {
			host("eth0 10.0.0.1/24", "eth0 10.0.0.51/24 further", "docker0 172.17.0.1/16", "drover-in 172.16.0.5/32"),
			host("eth0 10.0.0.2/24", "eth0 10.0.0.52/24 further", "docker0 172.17.0.1/16", "drover-in 172.16.0.6/32"),
			map[string]string{"10.0.0.1": "10.0.0.2"},
		},
		"a private network that the target lacks is not opened to another": {
			host("eth0 192.0.2.1/24", "wg0 10.8.0.1/24"),
			host("eth0 192.0.2.2/24", "eth1 198.51.100.2/24"),
			map[string]string{"192.0.2.1": "192.0.2.2"},
		},
	} {
		got := map[string]string{}
		for a, b := range Counterparts(c.from, c.to) {
			got[a.Addr().String()] = b.Addr().String()
		}
		if !maps.Equal(got, c.want) {
			t.Errorf("%s: got %v, want %v", name, got, c.want)
		}
	}
}
