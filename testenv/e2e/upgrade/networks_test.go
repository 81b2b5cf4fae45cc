package upgrade

import (
	"context"
	"testing"

	"drover/client"
	"drover/coordinator/api"
	"drover/testenv/internal/fixture"
)

// routesNetworks adds a network, and fails the test unless a workload in it moves to beta and can be reached there.
func (f *fleet) routesNetworks(t *testing.T) {
	t.Helper()
	f.ask(t, present, "network", "add", "inner", "10.88.0.0/16")
	f.ask(t, present, "run", "inside", "--host", "alpha", "--network", "inner", "--", "sleep", "9999")
	fixture.Await(t, f.Cluster, "beta routes the network", (*client.Client).Networks, func(all []api.Network) bool {
		return len(all[0].Lacking) == 0
	})
	f.move(t, present, "inside", "beta")
	fixture.Until(t, "alpha reaches it through the tunnel", func(ctx context.Context) error {
		_, err := f.Alpha.Run(ctx, "ping", "-c", "1", "-W", "0.2", "10.88.0.1")
		return err
	})
}
