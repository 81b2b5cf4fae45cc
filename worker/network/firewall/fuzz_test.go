package firewall

import (
	"net/netip"
	"testing"
)

func FuzzParseAccess(f *testing.F) {
	f.Add([]byte(`{"address":"10.0.0.5","doors":[{"port":80,"closed":[["1.0.0.0","9.0.0.0"]],"forward":{"to":"10.1.0.2:80","link":"br0"}}]}`))
	f.Add([]byte(`{"doors":[{"port":53,"udp":true,"ipv6":true,"doubtful":[["2001::","2002::"]],"outcomes":{"a":[["2001::","2002::"]]}}]}`))
	h := &Host{links: []*link{{name: "eth0", addresses: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24")}}}}
	for hook := range legacyHooks {
		h.chains = append(h.chains, &chain{family: layout4.family, table: "own", name: "base", hook: hook, drops: hook > 0})
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		a, err := parseAccess(text)
		if err != nil {
			return
		}
		for _, d := range h.Compare(t.Context(), a, nil) {
			if c, _ := d.Closure(a, false); c.Clients.meets(everybody(!c.V6)) {
				t.Errorf("a closure has addresses of the other IP version: %+v", c)
			}
		}
	})
}
