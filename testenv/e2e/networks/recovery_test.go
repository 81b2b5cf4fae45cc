package networks

import (
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
)

func TestClientsFindARecoveredWorkloadInAnotherSubnet(t *testing.T) {
	p := newProvider(t, cluster.Options{}, time.Second)
	alpha, beta, gamma := p.Alpha, p.Beta, p.Member(t, "gamma")
	p.drover("network add inner 10.88.0.0/16")
	web, db := p.run("web", "--host alpha --network vpc"), p.run("db", "--host alpha --network inner --publish 7000")
	p.drover("protect web --every 1s --to beta --auto --lease 8s --hold-output")
	p.drover("protect db --every 1s --to beta")
	p.AwaitWorkload(t, "web", "the lease of web is confirmed", func(w api.Workload) bool { return w.Lease != nil && w.Lease.Confirmed })
	held := p.requests(p.Client, web)

	if out := p.drover("drill db --tcp " + db); !strings.Contains(out, "passed") {
		t.Errorf("the drill: %s", out)
	}
	p.reach(gamma.Host, db)

	// Only the coordinator has lost alpha, so db still answers. That is proof; its silence would be none.
	const forward = "nft add table ip cut; nft add chain ip cut f '{ type filter hook forward priority 0; }'; nft add rule ip cut f "
	fixture.Sh(t, p.Router, forward+"ip saddr "+addressOf(alpha.Host)+" meta l4proto tcp drop")
	p.AwaitWorkload(t, "web", "web has failed over", func(w api.Workload) bool { return w.Owner == "beta" && w.Status.State == workload.Running })
	p.goOn(held)
	p.refused(errs.Refused, "recover db --off alpha --reason fire", "host alpha is not off", "its copy on alpha")

	fixture.Check(t, alpha.Kill(t.Context()))
	p.drover("recover db --off alpha --reason fire")
	p.reach(beta.Host, db)
	p.reach(gamma.Host, db)
	p.reach(p.Client, p.door("gamma", 7000))

	// The host that comes back has old routes, and must not take the addresses again.
	fixture.Sh(t, p.Router, "nft delete table ip cut")
	fixture.Check(t, alpha.PowerOn(t.Context()))
	p.reach(alpha.Host, db)
	p.reach(alpha.Host, web)
	p.goOn(held)
	if by := p.answer("check", strings.TrimSuffix(web, ":7000"), addressOf(beta.Host)); by != "ok" {
		t.Errorf("the address of web: %s", by)
	}
}
