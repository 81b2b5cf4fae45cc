package doctor

import (
	"slices"
	"testing"

	workerapi "drover/worker/api"
)

func TestOnlyAProgramThatFindsItsAddressesFollowsItsHost(t *testing.T) {
	for _, c := range []struct {
		name             string
		others, settings []string
		want             bool
	}{
		{"one address", nil, nil, false},
		{"a name server whose zone has the address", []string{"127.0.0.1", "fe80::1"}, []string{"10.0.0.1"}, true},
		{"beside the wildcard", []string{"0.0.0.0"}, nil, true},
		{"a list of addresses", []string{"127.0.0.1"}, []string{"10.0.0.1"}, false},
		{"a list with a link-local address", []string{"fe80::1"}, []string{"10.0.0.1", "fe80::1"}, false},
		{"a list with the host's name", []string{"127.0.0.1"}, []string{"alpha"}, false},
	} {
		all := []workerapi.Listener{{Proto: "udp", Address: "10.0.0.1", Port: 53}, {Proto: "udp", Address: "0.0.0.0", Port: 54}}
		for _, address := range c.others {
			all = append(all, workerapi.Listener{Proto: "udp", Address: address, Port: 53})
		}
		if got := follows(all[0], all, "alpha", func(word string) bool { return slices.Contains(c.settings, word) }); got != c.want {
			t.Errorf("%s: it follows: %v", c.name, got)
		}
	}
}
