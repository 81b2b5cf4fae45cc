package main

import (
	"testing"

	"drover/coordinator/record"
)

func TestARestoredCoordinatorIsKnownByItsAddressIfTheHostsAre(t *testing.T) {
	for _, c := range []struct{ alpha, beta, listen, want string }{
		{"127.0.0.1:7202", "127.0.0.1:7203", ":7201", "127.0.0.1:7201"},
		{"127.0.0.1:7202", "127.0.0.1:7203", "0.0.0.0:7301", "127.0.0.1:7301"},
		{"127.0.0.1:7202", "127.0.0.1:7203", "127.0.0.2:7201", ""},
		{"127.0.0.1:7202", "beta.example:7202", ":7201", ""},
	} {
		hosts := map[string]record.Host{"alpha": {Address: c.alpha}, "beta": {Address: c.beta}}
		if got := addressAmong(hosts, c.listen); got != c.want {
			t.Errorf("%+v gives %q", c, got)
		}
	}
}
