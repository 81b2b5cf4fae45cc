package workload

import "testing"

func TestPortsAreReadInTheirUsualSpellings(t *testing.T) {
	for text, want := range map[string]string{
		"80": "80", "80:80": "80", "80/tcp": "80", "80:8080/TCP": "80:8080", "53/udp": "53/udp", "5353:53/UDP": "5353:53/udp",
		"": "", "0": "", "65536": "", "80:": "", ":80": "", "-1": "", "80/sctp": "", "80/": "", "127.0.0.1:80:80": "", "80-90": "", "http": "",
	} {
		if p, err := ParsePort(text); (err == nil) != (want != "") || err == nil && p.String() != want {
			t.Errorf("%q is %s, want %q: %v", text, p, want, err)
		}
	}
}

func TestAnUpdateKeepsTheAddressThatTheRecordHasGiven(t *testing.T) {
	have := Spec{Name: "w", Kind: Run, Command: []string{"x"}, Network: "inner", Address: "10.88.0.1/32"}
	for _, c := range []struct {
		network, address, want string
		restart                bool
	}{
		{"inner", "", "10.88.0.1/32", false}, {"inner", "10.88.0.1", "10.88.0.1/32", false},
		{"inner", "10.88.0.2", "10.88.0.2/32", true}, {"other", "", "", true},
	} {
		want := have
		want.Network, want.Address, want.Publish = c.network, c.address, []Port{{Host: 80, Inside: 80}}
		if next, restart, err := have.Updated(want); err != nil || next.Address != c.want || restart != c.restart {
			t.Errorf("%+v: at %q, restart %v: %v", c, next.Address, restart, err)
		}
	}
}

func TestAnAdoptedServicePublishesTheTCPPortsOnWhichItListens(t *testing.T) {
	for _, c := range []struct {
		find  Find
		port  Port
		valid bool
	}{
		{Find{Unit: "nginx"}, Port{Host: 80, Inside: 80}, true}, {Find{Unit: "nginx"}, Port{Host: 81, Inside: 80}, false},
		{Find{Unit: "named"}, Port{Host: 53, Inside: 53, UDP: true}, false}, {Find{Container: "docker:web"}, Port{Host: 80, Inside: 80}, false},
	} {
		have := Spec{Name: "w", Kind: Adopt, Find: c.find, Network: "inner", Address: "10.88.0.1/32"}
		want := have
		want.Publish = []Port{c.port}
		if _, restart, err := have.Updated(want); (err == nil) != c.valid || restart {
			t.Errorf("%+v: restart %v: %v", c, restart, err)
		}
	}
}
