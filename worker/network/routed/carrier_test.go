package routed

import (
	"net/netip"
	"os/exec"
	"testing"

	"github.com/vishvananda/netlink"

	"drover/internal/model/routes"
)

func TestOnlyAnAdminsOrderEndsTheEncryption(t *testing.T) {
	r := newRouter(t, map[string]routes.Route{"a": {Address: netip.MustParseAddr("172.16.128.1"), Owner: "two"}})
	r.carrier.Start = func(cmd *exec.Cmd) error {
		t.Cleanup(func() { _, _ = cmd.Process.Kill(), cmd.Wait() })
		return cmd.Start()
	}
	for i, step := range []struct {
		says routes.Encryption
		want bool
	}{{routes.Encrypted, true}, {routes.Pending, true}, {routes.Plain, false}} {
		view := r.view
		view.Version.Line++ // as after the restore of a backup
		view.Tunnel.Encryption = step.says
		r.Take(&routes.Update{View: view}, false)
		link, err := netlink.LinkByName(TunnelLink)
		must(t, err)
		if r.carrier.Carries(link) != step.want || r.carrier.Exists() != step.want {
			t.Errorf("after step %d, WireGuard carries the tunnel: %v", i, !step.want)
		}
		if missing, err := r.missing(); missing != "" || err != nil || r.report.Load().Problem != "" {
			t.Errorf("after step %d, it lacks %q: %v, %s", i, missing, err, r.report.Load().Problem)
		}
	}
}
