package upgrade

import (
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/routes"
	"drover/testenv/host/hosttest"
)

const addNetwork = "network add inner 10.88.0.0/16"

// refuses fails the test unless a command of the present release fails, and says so.
func (f *fleet) refuses(t *testing.T, line, says string) {
	t.Helper()
	out, err := f.try(t, present, strings.Fields(line)...)
	if err == nil || !strings.Contains(strings.Join(strings.Fields(out+" "+err.Error()), " "), says) {
		t.Errorf("drover %s does not fail with %q: %v\n%s", line, says, err, out)
	}
}

// keepsNetworksFromTheOld adds a network, and fails the test if beta takes a workload of it in a release without networks.
// It returns a function that moves one there once beta is upgraded.
func (f *fleet) keepsNetworksFromTheOld(t *testing.T) (routed func()) {
	t.Helper()
	f.ask(t, present, strings.Fields(addNetwork)...)
	f.ask(t, present, "run", "inside", "--host", "alpha", "--network", "inner", "--", "sleep", "9999")
	if f.format < routes.Format {
		if said := f.ask(t, present, "networks"); !strings.Contains(said, "older release") {
			t.Errorf("drover networks does not name beta: %s", said)
		}
		f.refuses(t, "run second --host beta --network inner -- sleep 9999", "upgrade")
		f.refuses(t, "migrate inside --to beta", "upgrade")
	}
	return func() {
		t.Helper()
		hosttest.Eventually(t, "beta routes the network", func() bool {
			return len(tell[[]api.Network](t, f, present, "networks")[0].Lacking) == 0
		})
		f.move(t, present, "inside", "beta")
		hosttest.Eventually(t, "alpha reaches it through the tunnel", func() bool {
			_, err := f.member("alpha").Run(t.Context(), "ping", "-c", "1", "-W", "0.2", "10.88.0.1")
			return err == nil
		})
	}
}
