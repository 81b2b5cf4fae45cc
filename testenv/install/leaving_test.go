package install

import (
	"errors"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/patchday"
)

// TestTheManualLeadsOutOfDrover follows docs/operations.md, with a site that has moved and is protected.
func TestTheManualLeadsOutOfDrover(t *testing.T) {
	hosts := bareHostsWith(t, []string{"docker", "podman"}, "alpha", "beta", "gamma")
	alpha, beta, gamma := hosts["alpha"], hosts["beta"], hosts["gamma"]
	p := &patching{T: t, desk: alpha, Fleet: patchday.Fleet{Hosts: []*host.Host{alpha, beta, gamma}, Site: alpha, Ring: gamma}}
	t.Cleanup(p.tell)
	for _, h := range hosts {
		shell(t, h, "dpkg -i drover_*.deb >/dev/null")
	}
	shell(t, alpha, "ssh-keygen -q -t ed25519 -N '' -f alice")
	hosttest.Follow(t, "operations.md", "Creating a cluster", alpha)
	p.must(p.Install(t.Context()))
	hosttest.StartDocker(t, "", beta, gamma)
	for _, h := range []*host.Host{beta, gamma} {
		hosttest.ImageOf(t, h, "docker", "nap", "/usr/bin/sleep")
		shell(t, h, "docker run -d --name nap-"+h.Name+" --restart always --stop-timeout 0 --network none nap sleep inf")
	}
	hosttest.Image(t, gamma, "doze", "/usr/bin/sleep")
	shell(t, gamma, "systemctl -q enable podman-restart; podman run -d --name doze --restart always --stop-timeout 0 --network none doze sleep inf")
	shell(t, alpha, "drover adopt --all --address nginx=10.0.0.50/24")
	p.movesWithoutWarnings("beta", "alpha", "beta")
	shell(t, alpha, `for w in nginx shop redis-server postgresql-17-main; do drover protect $w --every 1m --to alpha --auto --lease 1m; done
drover protect nap-beta --every 1m --to gamma; for w in nap-gamma doze; do drover protect $w --every 1m --to beta; done; drover stop ring`)
	p.fails(beta, "apt-get remove -y drover", "postgresql-17-main would not start at boot", "nap-beta would not", "address 10.0.0.50/24", "drover release --all")

	// What runs on a host that is down stays, and holds up nothing else.
	steps := hosttest.Commands(t, "operations.md", "Handing everything back")
	dryRun, release, _ := strings.Cut(steps[0], "\n")
	const pids = "systemctl show -P MainPID nginx shop redis-server postgresql@17-main; docker inspect -f '{{.State.Pid}}' nap-beta"
	before := shell(t, beta, pids)
	shell(t, alpha, dryRun)
	shell(t, gamma, "systemctl disable drover-worker")
	p.must(gamma.Kill(t.Context()))
	hosttest.Eventually(t, "gamma is silent", func() bool {
		said, _ := try(t, alpha, "drover list hosts")
		return strings.Contains(said, "silent")
	})
	p.fails(alpha, release, "3 services cannot be released", "no answer from gamma", "nginx.service stays blocked on alpha", "/var/lib/postgresql/17/main.drover-set-aside")

	// Without its cluster, a host needs its user's word.
	p.must(gamma.Boot(t.Context()))
	p.fails(gamma, "apt-get remove -y drover", "nap-gamma would not start", "doze would not start", "ring would not start")
	const bootDropIns = "/etc/systemd/system/podman-restart.service.d"
	shell(t, gamma, "ls "+bootDropIns+"/drover-*; DROVER_SERVICES=boot apt-get remove -y drover; test ! -e "+bootDropIns)

	// No boot may add an address that belongs to a workload again.
	shell(t, alpha, "drover adopt nginx --unit nginx --host beta --address 10.0.0.50/24")
	shell(t, beta, "test ! -e /etc/systemd/system/address-10.0.0.50.service")
	p.fails(alpha, release, "address-10.0.0.50.service")

	for h, names := range map[*host.Host]string{alpha: "nginx.service.d/zz-drover.conf", beta: "main.drover-set-aside"} {
		if said := shell(t, h, steps[1]); !strings.Contains(said, names) {
			t.Errorf("the removal from %s does not name %s", h.Name, names)
		}
	}
	if after := shell(t, beta, pids); after != before {
		t.Errorf("the services had the pids %q, and have %q", before, after)
	}
	shell(t, beta, "redis-cli save")
	for _, h := range p.Hosts {
		p.must(errors.Join(h.Kill(t.Context()), h.Boot(t.Context())))
	}
	for h, script := range map[*host.Host]string{
		alpha: "bash -c 'exec 3<>/dev/tcp/10.0.0.50/80; echo GET /first >&3; grep \"^[2-9] [2-9]\" <&3'",
		beta:  "docker top nap-beta", gamma: "docker top nap-gamma && podman top doze && systemctl is-active ring",
	} {
		hosttest.Eventually(t, script, func() bool { _, err := try(t, h, script); return err == nil })
	}
	shell(t, alpha, "systemctl start nginx shop redis-server postgresql@17-main")
	p.fails(alpha, "systemctl is-active nginx shop redis-server postgresql@17-main")
}

// movesWithoutWarnings moves the site to each host in turn.
func (p *patching) movesWithoutWarnings(hosts ...string) {
	for _, to := range hosts {
		shell(p.T, p.desk, "drover migrate nginx --policy must-move --downtime 10s --probation 100ms --to "+to)
	}
	var moves []api.Migration
	p.ask(&moves, "list moves")
	for _, m := range moves {
		for _, w := range api.WarningsOf(m.Workload, m.Findings) {
			p.Errorf("an ordinary move has the warning %+v", w)
		}
	}
}

// fails checks that a script fails, and says all the texts.
func (p *patching) fails(h *host.Host, script string, texts ...string) {
	p.Helper()
	said, err := try(p.T, h, script)
	if err == nil {
		p.Fatalf("%s has succeeded on %s", script, h.Name)
	}
	for _, text := range texts {
		if !strings.Contains(said, text) {
			p.Errorf("%s on %s does not say %q", script, h.Name, text)
		}
	}
}
