package upgrade

import (
	"context"
	"strings"
	"testing"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/routes"
	"drover/testenv/internal/fixture"
)

const addNetwork = "network add inner 10.88.0.0/16"

// refuses fails the test unless a command of the present release fails with an error of a kind, and names a cause.
func (f *fleet) refuses(t *testing.T, kind errs.Kind, line, cause string) {
	t.Helper()
	a := f.try(t, present, strings.Fields(line)...)
	if !a.Is(kind) || !strings.Contains(strings.Join(strings.Fields(a.Out+" "+a.Complaint), " "), cause) {
		t.Errorf("drover %s is not %s with %q: %s", line, kind, cause, a)
	}
}

// keepsNetworksFromTheOld adds a network, and fails the test if beta takes a workload of it in a release without networks.
// It returns a function that moves one there once beta is upgraded.
func (f *fleet) keepsNetworksFromTheOld(t *testing.T) (routed func()) {
	t.Helper()
	f.ask(t, present, strings.Fields(addNetwork)...)
	f.ask(t, present, "run", "inside", "--host", "alpha", "--network", "inner", "--", "sleep", "9999")
	if f.format < routes.Format {
		if said := f.ask(t, present, "list", "networks"); !strings.Contains(said, "older release") {
			t.Errorf("drover list networks does not name beta: %s", said)
		}
		f.refuses(t, errs.Unavailable, "run second --host beta --network inner -- sleep 9999", "upgrade")
		f.refuses(t, errs.Unavailable, "migrate inside --to beta", "upgrade")
	}
	return func() {
		t.Helper()
		fixture.Await(t, f.Cluster, "beta routes the network", (*client.Client).Networks, func(all []api.Network) bool {
			return len(all[0].Lacking) == 0
		})
		f.move(t, present, "inside", "beta")
		fixture.Until(t, "alpha reaches it through the tunnel", func(ctx context.Context) error {
			_, err := f.Alpha.Run(ctx, "ping", "-c", "1", "-W", "0.2", "10.88.0.1")
			return err
		})
	}
}
