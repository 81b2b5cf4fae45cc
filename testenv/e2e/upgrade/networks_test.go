package upgrade

import (
	"context"
	"io"
	"strings"
	"testing"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/errs"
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

func TestANetworkIsEncryptedOnceAllAreUpgradedAndKeepsItsConnections(t *testing.T) {
	f := newFleet(t)
	f.Install(t, "./testenv/victims/traffic")
	f.ask(t, f.old, "network", "add", "inner", "10.88.0.0/16")
	f.ask(t, f.old, "run", "web", "--host", "alpha", "--network", "inner", "--", "traffic")
	echo := fixture.Dial(t, f.Beta.Host, "10.88.0.1:7000")
	_, err := io.WriteString(echo, "echo\n")
	fixture.Check(t, err)
	for _, name := range []string{"alpha", "ceres", "pallas", "vesta"} {
		f.restart(t, name, present)
	}
	if said := f.ask(t, present, "list", "networks"); !strings.Contains(said, "not encrypted yet") || !fixture.ReadableOnTheWire(t, f.Beta.Host, echo) {
		t.Errorf("beside a host of the previous release: %s", said)
	}
	f.refuses(t, errs.Conflict, "network encryption on", "all coordinators and hosts")

	f.restart(t, "beta", present)
	fixture.Await(t, f.Cluster, "the network is encrypted", (*client.Client).Networks, func(all []api.Network) bool { return all[0].Encrypted })
	f.ask(t, present, "network", "encryption", "on") // waits for the hosts
	if fixture.ReadableOnTheWire(t, f.Beta.Host, echo) {
		t.Error("the traffic can still be read on the wire")
	}
	f.move(t, present, "web", "beta")
	f.move(t, present, "web", "alpha")
	if fixture.ReadableOnTheWire(t, f.Beta.Host, echo) {
		t.Error("the traffic can be read on the wire after two moves")
	}
	f.sameOnAll(t)
}
