package firewalls

import (
	"context"
	"fmt"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	workerapi "drover/worker/api"
)

const (
	serviceIP = "10.77.0.51"
	service   = serviceIP + ":7001"
	// onlyFriend lets only the cluster's Client reach port 7001.
	onlyFriend = `nft 'add table inet site; add chain inet site input { type filter hook input priority 0; }
		add rule inet site input iif != lo tcp dport 7001 ip saddr != ` + clientIP + ` drop'`
	nobody = `nft 'add table inet shut; add chain inet shut input { type filter hook input priority 0; }
		add rule inet shut input tcp dport 7001 ct state new reject'`
)

// site is a cluster whose Client is the friend of a service. The coordinator's host is a stranger.
type site struct {
	*fixture.Cluster
	stranger *host.Host
}

func newSite(t *testing.T, o cluster.Options) site {
	o.Systemd = true
	c := fixture.New(t, o)
	c.AddClient(t, clientIP+"/24")
	c.Install(t, "./testenv/victims/traffic")
	for _, m := range c.Workers {
		fixture.Sh(t, m.Host, units+"\nprintf '[Install]\nWantedBy=multi-user.target\n' >>/etc/systemd/system/held.service; systemctl daemon-reload")
	}
	return site{c, c.Coordinators[0].Host}
}

func (s site) adoptHeld(t *testing.T) {
	hosttest.Shell(t, s.Alpha.Host, "systemctl enable --now held")
	s.Do(t, "adopt", "held", "--host", "alpha", "--unit", "held", "--address", serviceIP+"/24")
	s.LeaveClients(t, "held") // the tests also ask at the host's address
}

func connects(t *testing.T, from *host.Host, to string) bool {
	ctx, cancel := context.WithTimeout(t.Context(), 500*time.Millisecond)
	defer cancel()
	conn, err := from.Dial(ctx, "tcp", to)
	if err == nil {
		conn.Close()
	}
	return err == nil
}

// onlyFriendReaches checks that the friend gets in at each address, and that the stranger then does not.
func (s site) onlyFriendReaches(t *testing.T, when string, addresses ...string) {
	t.Helper()
	for _, to := range addresses {
		fixture.Dial(t, s.Client, to).Close()
		if connects(t, s.stranger, to) {
			t.Fatalf("%s, a stranger reaches %s", when, to)
		}
	}
}

func portOn(m *cluster.Member, port int) string {
	address, _, _ := strings.Cut(m.Options.Address, "/")
	return fmt.Sprintf("%s:%d", address, port)
}

// refusal returns the doctor's first objection to a host's firewall.
func (s site) refusal(t *testing.T, name, to string) (f workerapi.Finding, has bool) {
	t.Helper()
	all := fixture.Read(t, s.Cluster, func(c *client.Client, ctx context.Context) (api.DoctorReport, error) { return c.Doctor(ctx, name, to) }).Findings
	i := slices.IndexFunc(all, func(f workerapi.Finding) bool { return f.Check == "firewall" && f.Verdict == workerapi.NoGo })
	if i < 0 {
		return f, false
	}
	t.Logf("%s → %s", all[i].Detail, all[i].Mend)
	return all[i], true
}

// probes checks that the doctor has sent a probe to a port on beta.
func (s site) probes(t *testing.T, name, port string) {
	t.Helper()
	all := fixture.Read(t, s.Cluster, func(c *client.Client, ctx context.Context) (api.DoctorReport, error) {
		return c.Doctor(ctx, name, "beta")
	}).Findings
	if !slices.ContainsFunc(all, func(f workerapi.Finding) bool { return strings.Contains(f.Detail, "probes have passed to "+port) }) {
		t.Errorf("no probe has passed to port %s of %s: %+v", port, name, all)
	}
}

// open checks that the doctor refuses a host and prints a rule, and runs its commands there until it no longer does.
func (s site) open(t *testing.T, name string, to *cluster.Member, rule string) {
	t.Helper()
	f, has := s.refusal(t, name, to.Name)
	if !has || !strings.Contains(f.Detail, rule) {
		t.Fatalf("the doctor does not refuse %s for [%s]: %+v", to.Name, rule, f)
	}
	hosttest.Shell(t, to.Host, commandsIn(f.Mend))
	if f, has = s.refusal(t, name, to.Name); has {
		t.Fatalf("the advice has not helped: %+v", f)
	}
}

func commandsIn(advice string) string {
	_, commands, _ := strings.Cut(advice, "with: ")
	commands, _, _ = strings.Cut(commands, "; or, ")
	return commands
}

// decide runs the drover command that an advice ends with.
func (s site) decide(t *testing.T, advice string) {
	t.Helper()
	_, command, _ := strings.Cut(advice, "run `drover ")
	command, _, _ = strings.Cut(command, "`")
	s.Do(t, strings.Fields(command)...)
}

const noTraces = `[ -z "$(nft list tables | grep drover-access; find /etc /var/lib/drover -name \*drover-access.\* -o -name access.json)" ]`

func TestARestrictionFollowsItsServiceUntilItIsLifted(t *testing.T) {
	s := newSite(t, cluster.Options{Workers: []string{"alpha", "beta", "gamma"}})
	gamma := s.Member(t, "gamma")
	hosttest.Shell(t, s.Alpha.Host, onlyFriend)
	s.adoptHeld(t)
	open := way{s.Client, service}.open(t)

	s.Move(t, "held", "beta")
	s.onlyFriendReaches(t, "after a move", service, portOn(s.Beta, 7001))
	fixture.Check(t, echoes(open))
	hosttest.Eventually(t, "show has the restriction", func() bool {
		return strings.Contains(s.Do(t, "show", "held"), "7001/tcp closed to all IPv4 clients but "+clientIP)
	})

	hosttest.Shell(t, s.Beta.Host, "nft flush ruleset")
	s.onlyFriendReaches(t, "after a flush", service)
	fixture.AwaitSh(t, s.Beta.Host, "the table is back", "nft list table inet drover-access")
	hosttest.Shell(t, s.Beta.Host, "systemctl disable --now drover-worker")
	s.onlyFriendReaches(t, "without the worker", service)
	for _, verb := range []string{"restart", "reload"} {
		hosttest.Shell(t, s.Beta.Host, "systemctl "+verb+" nftables")
		s.onlyFriendReaches(t, "after a "+verb+" of nftables without the worker", service)
	}
	hosttest.Shell(t, s.Beta.Host, "sync")
	fixture.Check(t, s.Beta.Kill(t.Context()))
	fixture.Check(t, s.Beta.Boot(t.Context()))
	s.onlyFriendReaches(t, "after a boot without the worker", portOn(s.Beta, 7001))
	hosttest.Shell(t, s.Beta.Host, "systemctl enable --now drover-worker")
	s.AwaitUp(t, "beta")
	s.onlyFriendReaches(t, "with the next worker", service)

	t.Log("it moves on, cold, to a host that has to be opened first")
	hosttest.Shell(t, gamma.Host, nobody)
	s.AwaitState(t, "held", workload.Running)
	s.open(t, "held", gamma, "tcp dport 7001 ct state new reject")
	hosttest.Shell(t, gamma.Host, "nft delete table inet shut")
	s.Move(t, "held", "gamma", "--mode", "cold")
	s.onlyFriendReaches(t, "after a cold move", service, portOn(gamma, 7001))
	fixture.AwaitSh(t, s.Beta.Host, "beta has nothing left", noTraces)

	t.Log("the first host needs nothing of drover")
	s.Move(t, "held", "alpha")
	s.onlyFriendReaches(t, "back on alpha", service)
	fixture.AwaitSh(t, s.Alpha.Host, "alpha has nothing of drover", noTraces)

	t.Log("a release waits for a decision")
	s.Move(t, "held", "beta")
	s.AwaitWorkload(t, "held", "beta reports its closed port", func(w api.Workload) bool { return len(w.Status.Closed) > 0 })
	s.decide(t, s.Refuses(t, errs.Refused, []string{"7001/tcp"}, "release", "held").Complaint)
	fixture.Dial(t, s.stranger, service).Close()
	s.Do(t, "release", "held")
	fixture.Sh(t, s.Beta.Host, noTraces)
}

func TestARecoveryHasTheRulesOfTheLastPoint(t *testing.T) {
	s := newSite(t, cluster.Options{})
	s.adoptHeld(t)
	hosttest.Shell(t, s.Beta.Host, nobody)
	s.Refuses(t, errs.Refused, []string{"7001/tcp"}, "protect", "held", "--every", "1s")
	hosttest.Shell(t, s.Beta.Host, "nft delete table inet shut")
	s.Insist(t, "protect", "held", "--every", "1s")

	hosttest.Shell(t, s.Alpha.Host, onlyFriend)
	closed := time.Now()
	s.AwaitWorkload(t, "held", "it has a point from after that", func(w api.Workload) bool { return w.Newest != nil && w.Newest.Time.After(closed) })
	hosttest.Shell(t, s.Beta.Host, nobody)
	fixture.Check(t, s.Alpha.Kill(t.Context()))
	s.AwaitSilent(t, "alpha")
	if said := s.Ask(t, "recover", "held", "--off", "alpha", "--reason", "a test has switched it off"); !strings.Contains(said.String(), "closes port 7001/tcp") {
		t.Errorf("the recovery does not say that clients are shut out: %s", said)
	}

	problem := s.AwaitProblem(t, reason.ArrivalFaulty, "")
	t.Log(problem.Text, problem.Command)
	hosttest.Shell(t, s.Beta.Host, commandsIn(problem.Command))
	s.AwaitNoProblem(t, reason.ArrivalFaulty, "")
	hosttest.Shell(t, s.Beta.Host, "nft delete table inet shut")
	s.onlyFriendReaches(t, "after the recovery", service, portOn(s.Beta, 7001))
}

func TestACheckpointTakesItsRestrictionsToAnotherHost(t *testing.T) {
	s := newSite(t, cluster.Options{})
	hosttest.Shell(t, s.Alpha.Host, onlyFriend)
	s.adoptHeld(t)
	s.Do(t, "checkpoint", "held", "--dir", "/var/tmp/held", "--final-state", "dead")
	fixture.Check(t, exec.CommandContext(t.Context(), "cp", "-a", s.Alpha.Path("/var/tmp/held"), s.Beta.Path("/var/tmp/held")).Run())
	s.Do(t, "restore", "held", "--host", "beta", "--dir", "/var/tmp/held")
	s.onlyFriendReaches(t, "after the restore", service, portOn(s.Beta, 7001))
}

func TestAMoveEndsIfTheSourcesRulesChangeWhileItCopies(t *testing.T) {
	s := newSite(t, cluster.Options{})
	hosttest.Shell(t, s.Alpha.Host, "mkdir /srv/held; head -c 8M /dev/urandom >/srv/held/data")
	s.adoptHeld(t)
	s.Do(t, "update", "held", "--volume", "/srv/held")
	id := fixture.Decode[api.Migration](t, s.Cluster, "migrate", "held", "--to", "beta", "--bandwidth", "1MB", "--detach").ID
	hosttest.Shell(t, s.Alpha.Host, onlyFriend)
	if m := s.AwaitEnd(t, id); m.Phase != migration.RolledBack || !strings.Contains(m.Reason, "7001/tcp") {
		t.Fatalf("the move has ended as %s: %s", m.Phase, m.Reason)
	}
}

func TestUfwAndFirewalldKeepTheSameClientsOut(t *testing.T) {
	s := newSite(t, cluster.Options{WithOn: map[string][]string{"alpha": {"ufw"}, "beta": {"firewalld"}}})
	hosttest.Shell(t, s.Alpha.Host, hosttest.Commands(t, "firewalls.md", "ufw")[0]+"\nufw limit from "+clientIP+" to any port 7001 proto tcp")
	hosttest.Shell(t, s.Beta.Host, hosttest.Commands(t, "firewalls.md", "firewalld")[0])
	s.adoptHeld(t)
	s.open(t, "held", s.Beta, "reject with icmpx admin-prohibited")
	hosttest.Shell(t, s.Beta.Host, "firewall-cmd --add-port 7001/tcp")
	s.Move(t, "held", "beta")
	s.onlyFriendReaches(t, "with firewalld", service, portOn(s.Beta, 7001))
	hosttest.Shell(t, s.Beta.Host, "firewall-cmd --reload; firewall-cmd --add-port 7001/tcp")
	s.onlyFriendReaches(t, "after a reload", service)

	hosttest.Shell(t, s.Alpha.Host, "ufw delete limit from "+clientIP+" to any port 7001 proto tcp")
	s.open(t, "held", s.Alpha, "policy drop")
	hosttest.Shell(t, s.Alpha.Host, "ufw prepend deny from 10.77.0.0/24 to any port 7001 proto tcp")
	s.open(t, "held", s.Alpha, "--dport 7001 -j DROP")
	hosttest.Shell(t, s.Alpha.Host, "ufw deny from "+clientIP+" to any port 7001 proto tcp")
	s.open(t, "held", s.Alpha, "--dport 7001 -j DROP")
	s.Move(t, "held", "alpha")
	s.onlyFriendReaches(t, "with ufw", service, portOn(s.Alpha, 7001))
	fixture.AwaitSh(t, s.Alpha.Host, "alpha has nothing of drover", noTraces)
}

func TestTheRulesForAContainersPublishedPortFollowIt(t *testing.T) {
	s := newSite(t, cluster.Options{With: []string{"docker"}})
	hosttest.StartDocker(t, "", s.Alpha.Host, s.Beta.Host)
	hosttest.ImageOf(t, s.Alpha.Host, "docker", "small", traffic)
	const dropsInput = "iptables -A INPUT -p tcp --dport 7000:7001 -j DROP\n" // which a published port does not pass
	hosttest.Shell(t, s.Alpha.Host, dropsInput+"docker run -d --name box -p 7001:7000 small "+traffic+
		"\niptables -I DOCKER-USER -i eth0 ! -s "+clientIP+" -p tcp -m conntrack --ctorigdstport 7001 --ctdir ORIGINAL -j DROP")
	hosttest.Shell(t, s.Beta.Host, dropsInput+"iptables -I DOCKER-USER -i eth0 -p tcp --dport 7000 -j DROP")
	s.Do(t, "adopt", "box", "--host", "alpha", "--container", "docker:box", "--address", serviceIP+"/24")
	s.onlyFriendReaches(t, "at first", service)
	s.open(t, "box", s.Beta, "--dport 7000 -j DROP")
	hosttest.Shell(t, s.Beta.Host, "iptables -D DOCKER-USER -i eth0 -p tcp --dport 7000 -j DROP")
	s.probes(t, "box", "7001/tcp")
	s.Move(t, "box", "beta")
	s.onlyFriendReaches(t, "after a move", service, portOn(s.Beta, 7001))
}

func TestTheRulesForAClusterNetworkFollowItsServices(t *testing.T) {
	s := newSite(t, cluster.Options{})
	hosttest.Shell(t, s.Alpha.Host, "systemctl start routed")
	for _, line := range []string{
		"network add net 10.88.0.0/16",
		"run friend --host beta --network net --address 10.88.0.2 -- " + traffic,
		"run stranger --host beta --network net --address 10.88.0.3 -- " + traffic,
		"run inner --host alpha --network net --address 10.88.0.4 -- " + traffic,
		"adopt routed --host alpha --unit routed --network net --address 10.88.0.5",
	} {
		s.Do(t, strings.Fields(line)...)
	}
	hosttest.Shell(t, s.Alpha.Host, `nft 'add table inet site
		add chain inet site input { type filter hook input priority 0; }; add rule inet site input tcp dport 7002 ip saddr != 10.88.0.2 drop
		add chain inet site forward { type filter hook forward priority 0; }; add rule inet site forward ip daddr 10.88.0.4 tcp dport 7000 ip saddr 10.88.0.3 drop'`)
	onlyFriendReaches := func(when string) {
		t.Helper()
		for _, to := range []string{"10.88.0.4/7000", "10.88.0.5/7002"} {
			connect := "exec 3<>/dev/tcp/" + to
			s.Insist(t, "exec", "friend", "--", "timeout", "3", "bash", "-c", connect)
			if s.Ask(t, "exec", "stranger", "--", "timeout", "1", "bash", "-c", connect).Code == 0 {
				t.Fatalf("%s, a stranger reaches %s", when, to)
			}
		}
	}
	onlyFriendReaches("at first")

	s.Do(t, "update", "routed", "--publish", "7002")
	if f, has := s.refusal(t, "routed", "beta"); !has || !strings.Contains(f.Detail, "198.19.0.0/16") {
		t.Fatalf("a port is published that the hosts cannot reach, and the doctor says: %+v", f)
	}
	s.Do(t, "update", "routed", "--unpublish", "7002")
	s.LeaveClients(t, "routed")
	hosttest.Shell(t, s.Beta.Host, strings.ReplaceAll(nobody, "7001", "7000")) // which no client of inner meets
	s.probes(t, "inner", "7000/tcp")
	s.Move(t, "inner", "beta")
	s.Move(t, "routed", "beta")
	onlyFriendReaches("on beta")
}
