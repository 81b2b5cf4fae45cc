package install

import (
	"context"
	"encoding/json"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/patchday"
	"drover/testenv/rootfs"
)

// patching is a fleet whose operator sits at desk.
type patching struct {
	*testing.T
	patchday.Fleet
	desk    *host.Host
	clients *patchday.Clients
}

// TestTheManualLeadsThroughPatchDay follows docs/patch-hosts.md word for word, from a new cluster to patched hosts. The
// second maintenance meets what the first has left: a newer CRIU, and trees that carry their old libraries.
func TestTheManualLeadsThroughPatchDay(t *testing.T) {
	hosts := bareHostsWith(t, []string{"podman"}, "alpha", "beta", "gamma", "desk")
	alpha, beta, gamma := hosts["alpha"], hosts["beta"], hosts["gamma"]
	p := &patching{T: t, desk: hosts["desk"], Fleet: patchday.Fleet{Hosts: []*host.Host{alpha, beta, gamma}, Site: alpha, Box: beta, Ring: gamma}}
	t.Cleanup(p.tell)
	for _, h := range hosts {
		shell(t, h, "dpkg -i drover_*.deb >/dev/null")
	}
	p.createCluster(alpha)
	starting, cancel := context.WithTimeout(t.Context(), hosttest.Patience)
	defer cancel()
	p.must(p.Install(starting))
	steps := hosttest.Commands(t, "patch-hosts.md", "Patching a fleet")
	if n := strings.Count(strings.Join(steps, "\n"), "drover "); n > 4 {
		t.Errorf("the manual needs %d commands", n)
	}

	before := p.services()
	shell(t, p.desk, steps[0]+"\ndrover protect postgresql-17-main --every 10s")
	var set []api.Workload
	if p.ask(&set, "list -l "+api.SetLabel); len(set) != 4 {
		t.Errorf("the set of the idle site has %d members", len(set))
	}
	if after := p.services(); after != before {
		t.Errorf("the services had the pids %q, and have %q", before, after)
	}

	p.clients = patchday.Visit(t.Context(), p.desk, patchday.Addresses{Site: "10.0.0.50", Box: "10.0.0.51", Ring: "10.0.0.52"})
	defer p.clients.Stop()
	p.judgeClients(0)
	stop := p.AllowReboots(t.Context())
	defer func() { p.must(stop()) }()
	for day := range rootfs.Patched {
		p.patch(day, steps[1])
	}
}

func (p *patching) must(err error) {
	p.Helper()
	if err != nil {
		p.Fatal(err)
	}
}

// createCluster follows the manual on alpha, and copies the operator's configuration to the desk.
func (p *patching) createCluster(alpha *host.Host) {
	shell(p.T, alpha, "ssh-keygen -q -t ed25519 -N '' -f alice")
	hosttest.Follow(p.T, "operations.md", "Creating a cluster", alpha)
	shell(p.T, alpha, "tar c .config .ssh | ssh "+p.desk.Name+" tar x")
}

// typeIn runs commands that may take as long as a maintenance of all hosts, and returns their output.
func (p *patching) typeIn(h *host.Host, commands string) string {
	p.Helper()
	ctx, cancel := context.WithTimeout(p.Context(), time.Duration(len(p.Hosts))*hosttest.Patience)
	defer cancel()
	began := time.Now()
	said, err := h.Command(ctx, "bash", "-ec", commands).CombinedOutput()
	p.Logf("%s: %s    # %s\n%s", h.Name, commands, time.Since(began).Round(time.Second), said)
	p.must(err)
	return string(said)
}

func (p *patching) ask(answer any, command string) {
	p.Helper()
	said, _ := p.desk.Run(p.Context(), "sh", "-c", "drover "+command+" --json || true")
	if err := json.Unmarshal([]byte(said), answer); err != nil {
		p.Fatalf("drover %s printed %q: %v", command, said, err)
	}
}

// services returns the pids of all services.
func (p *patching) services() string {
	return hosttest.Run(p, p.Site, "systemctl", "show", "-P", "MainPID", "nginx", "shop", "redis-server", "postgresql@17-main") +
		hosttest.Run(p, p.Box, "podman", "inspect", "-f", " {{.State.Pid}} ", "tally") +
		hosttest.Run(p, p.Ring, "systemctl", "show", "-P", "MainPID", "ring")
}

// state returns a host's boot id, and the versions of a day's packages.
func (p *patching) state(h *host.Host, day int) []string {
	const script = `cat /proc/sys/kernel/random/boot_id; dpkg-query -W -f '${Package}=${Version}\n' "$@"`
	return strings.Fields(hosttest.Run(p, h, slices.Concat([]string{"sh", "-c", script, "sh"}, rootfs.Patched[day])...))
}

func (p *patching) judgeClients(coldMoves int) {
	p.Helper()
	ctx, cancel := context.WithTimeout(p.Context(), hosttest.Patience)
	defer cancel()
	seen, err := p.clients.Next(ctx)
	for _, s := range seen {
		p.Log(s)
	}
	p.must(err)
	p.must(patchday.Judge(seen, coldMoves))
}

// patch runs the manual's maintenance with a day's packages.
func (p *patching) patch(day int, commands string) {
	p.must(p.Offer(p.Context(), day))
	var before [][]string
	for _, h := range p.Hosts {
		before = append(before, p.state(h, day))
	}
	said := p.typeIn(p.desk, commands)

	var m api.Maintenance
	p.ask(&m, fmt.Sprintf("show maintenance/maint-%d", day+1))
	cold := 0
	for _, move := range m.Moves {
		if (move.Way == api.WayCold) != (move.Workload == "ring") {
			p.Fatalf("%s has moved %s", move.Workload, move.Way)
		}
		if move.Way == api.WayCold {
			cold++
		}
	}
	if day == 0 && cold != 1 { // later it may begin on the first host, and then has to move twice
		p.Fatalf("%d cold moves", cold)
	}
	p.judgeClients(cold)
	for i, h := range p.Hosts {
		for _, now := range p.state(h, day) {
			if slices.Contains(before[i], now) {
				p.Fatalf("%s still has %s", h.Name, now)
			}
		}
		if started := hosttest.Run(p, h, "cat", patchday.StartedFile); started != "" {
			p.Fatalf("the scripts of packages have started on %s:\n%s", h.Name, started)
		}
		if version := hosttest.Run(p, h, "dpkg-query", "-W", "-f", "criu-${Version}", "criu"); !strings.HasPrefix(version, rootfs.NewerCRIU) {
			p.Fatalf("%s has %s", h.Name, version)
		}
	}
	if !strings.Contains(said, rootfs.Patched[day][0]) || m.Stale == nil || len(m.Stale.Workloads) == 0 {
		p.Fatalf("the summary lacks what was patched, or the stale workloads: %+v", m.Stale)
	}
	p.isWell()
}

// isWell checks that no move has failed, that only stale workloads are left to do, and that the database's
// protection has gone on.
func (p *patching) isWell() {
	var moves []api.Migration
	p.ask(&moves, "list moves")
	for _, m := range moves {
		if m.Phase != migration.Done {
			p.Fatalf("%s has ended as %s: %s", m.ID, m.Phase, m.Reason)
		}
	}
	ended := time.Now()
	hosttest.Eventually(p, "the database has a new restore point, and health names only stale workloads", func() bool {
		var db api.Workload
		var health api.Health
		p.ask(&db, "show postgresql-17-main")
		p.ask(&health, "health")
		return db.Newest != nil && db.Newest.Time.After(ended) &&
			!slices.ContainsFunc(health.Checks, func(c api.Check) bool { return c.Code != reason.WorkloadStale })
	})
	shell(p.T, p.desk, "drover drill postgresql-17-main")
}

// tell logs what explains a failure.
func (p *patching) tell() {
	if !p.Failed() {
		return
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(p.Context()), time.Minute)
	defer cancel()
	said, _ := p.desk.Command(ctx, "sh", "-c", "drover health; drover list; drover list moves").CombinedOutput()
	p.Logf("%s", said)
	for _, h := range p.Hosts {
		p.Logf("--- the journal of %s\n%s", h.Name, h.Journal())
	}
}
