package hostaddress

import (
	"bufio"
	"os"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/testenv/internal/fixture"
)

func TestWhatCannotWorkIsRefusedBeforeAnythingChanges(t *testing.T) {
	s := newSite(t, ifupdown)
	original := configuration(t, s.Alpha)
	end := s.talk(t, false)
	const lan, adoptWeb = "/etc/network/interfaces.d/lan", "adopt web --unit web --host alpha --address " + own + "/24"
	for name, tc := range map[string]struct {
		before, after, line string
		kind                errs.Kind
		says                string
	}{
		"no spare":          {line: adoptAll, kind: errs.Refused, says: "own address of alpha"},
		"no spare, for one": {line: adoptWeb, kind: errs.Refused, says: "own address of alpha"},
		"a spare in use":    {line: adoptAll + " --spare " + client, kind: errs.Conflict, says: "in use"},
		"another subnet":    {line: adoptAll + " --spare 10.78.0.99", kind: errs.Invalid, says: "subnet"},
		"a needless spare":  {line: "adopt --all --address web=10.77.0.50/24" + withSpare, kind: errs.Invalid, says: "needs a spare"},
		"a server is left":  {line: adoptWeb + withSpare, kind: errs.Refused, says: "mail.service"},
		"a lease": {
			"ip address change " + own + "/24 dev eth0 valid_lft 3600 preferred_lft 3600", "ip address change " + own + "/24 dev eth0",
			adoptAll + withSpare, errs.Refused, "DHCP",
		},
		"no manager": {"mv " + lan + " /root", "mv /root/lan " + lan, adoptAll + withSpare, errs.Refused, "ifupdown"},
		"sshd at the address": {
			"echo ListenAddress " + own + " >/etc/ssh/sshd_config.d/at.conf; systemctl start ssh", "systemctl stop ssh",
			adoptAll + withSpare, errs.Refused, "ssh.service",
		},
	} {
		t.Run(name, func(t *testing.T) {
			fixture.Sh(t, s.Alpha.Host, tc.before)
			s.Refuses(t, tc.kind, []string{tc.says}, strings.Fields(tc.line)...)
			fixture.Sh(t, s.Alpha.Host, tc.after)
		})
	}
	token := fixture.Decode[api.Token](t, s.Cluster, "token", "new", "--role", "coordinator").Token
	fixture.Sh(t, s.Alpha.Host, "drover join --role coordinator --name alpha --advertise "+own+":7201 --token "+token)
	s.Refuses(t, errs.Refused, []string{"coordinator alpha"}, strings.Fields(adoptAll+withSpare)...)
	s.do(t, "rm coordinator/alpha --yes")
	fixture.Sh(t, s.Alpha.Host, "rm /etc/drover/coordinator.yaml")

	fixture.Sh(t, s.Alpha.Host, "rm /etc/ssh/sshd_config.d/at.conf; systemctl start ssh")
	if said := s.do(t, adoptAll+withSpare+" --dry-run"); !strings.Contains(said, "ssh.service (port 22)") {
		t.Error("the dry run does not say that sshd stays")
	}
	s.isAsBefore(t, original)
	end()
}

// isAsBefore checks that alpha has its own addresses and its original configuration, and that web is not adopted.
func (s site) isAsBefore(t *testing.T, original string) {
	t.Helper()
	awaitAddresses(t, s.Alpha, own, own6)
	if now := configuration(t, s.Alpha); now != original {
		t.Errorf("alpha had\n%s\nand has\n%s", original, now)
	}
	s.AwaitHost(t, "alpha", "alpha is at its own address", func(h api.Host) bool { return h.Address == own+":7202" && h.State == "up" })
	s.Refuses(t, errs.NotFound, []string{"web"}, "show", "service/web")
}

// untilSpare starts a command, and returns when alpha has the spare. wait returns how the command has ended.
func (s site) untilSpare(t *testing.T, line string) (interrupt func(), wait func() error) {
	t.Helper()
	ceres := s.Coordinators[0]
	cmd := ceres.Command(t.Context(), append([]string{fixture.Program}, strings.Fields(line)...)...)
	said, err := cmd.StderrPipe()
	fixture.Check(t, err)
	fixture.Check(t, cmd.Start())
	fixture.AwaitSh(t, s.Alpha.Host, "alpha has taken the spare", "grep -q offered /var/lib/drover/spares.json")
	return func() { fixture.Check(t, cmd.Process.Signal(os.Interrupt)) }, func() error {
		for lines := bufio.NewScanner(said); lines.Scan(); {
			t.Log(lines.Text())
		}
		return cmd.Wait()
	}
}

func TestAHostGoesBackIfNoServiceGetsItsAddress(t *testing.T) {
	s := newSite(t, ifupdown)
	original := configuration(t, s.Alpha)
	end := s.talk(t, false)

	t.Log("ctrl-C")
	interrupt, wait := s.untilSpare(t, adoptAll+withSpare)
	if interrupt(); wait() == nil {
		t.Fatal("the command has succeeded")
	}
	s.isAsBefore(t, original)

	t.Log("the coordinator's firewall keeps calls from the spare")
	fixture.Sh(t, s.Coordinators[0].Host, `nft 'table ip test { chain out { type filter hook output priority 0; ip daddr `+spare+` tcp dport 7202 drop; }; }'`)
	if a := s.Ask(t, strings.Fields(adoptAll+withSpare)...); a.Code == 0 || !strings.Contains(a.Out, "do not reach each other") {
		t.Fatal(a)
	}
	s.isAsBefore(t, original)
	fixture.Sh(t, s.Coordinators[0].Host, "nft delete table ip test")
	end()

	t.Log("a power cut")
	_, wait = s.untilSpare(t, adoptAll+withSpare)
	s.reboot(t, s.Alpha)
	if wait() == nil {
		t.Fatal("the command has succeeded")
	}
	s.isAsBefore(t, original)
}

func TestTheNextLeaderCompletesTheChangeAndARemovalLeavesTheAddressWithOneHost(t *testing.T) {
	s := newSite(t, ifupdown)
	fixture.Sh(t, s.Alpha.Host, "ip address add 10.77.0.60/24 dev eth0") // Linux would promote this one
	end := s.talk(t, false)
	_, wait := s.untilSpare(t, adoptAll+withSpare)
	fixture.Check(t, s.Coordinators[0].Restart(t.Context()))
	fixture.Check(t, wait())
	awaitAddresses(t, s.Alpha, spare, own6, own, "10.77.0.60")
	end()

	s.Move(t, "web", "beta")
	fixture.Sh(t, s.Alpha.Host, `echo 1 >/proc/sys/net/ipv4/conf/eth0/promote_secondaries; ip address del 10.77.0.60/24 dev eth0
		ip address add `+own+`/24 dev eth0; ip address del `+spare+`/24 dev eth0; ip address add `+spare+`/24 dev eth0`)
	fixture.AwaitSh(t, s.Alpha.Host, "alpha has dropped its former address", "ip route get "+client+" | grep 'src "+spare+"'; ! ip address | grep "+own+"/")
	s.Refuses(t, errs.Refused, []string{"clients of mail"}, "stop", "web")
	fixture.Sh(t, s.Beta.Host, "systemctl stop web")
	s.AwaitState(t, "web", workload.Exited)
	fixture.Dial(t, s.Client, mail).Close()
	s.AwaitProblem(t, reason.AddressDown, "")
	s.do(t, "stop set/web")
	s.AwaitNoProblem(t, reason.AddressDown, "")
	s.do(t, "start mail")
	s.AwaitProblem(t, reason.AddressDown, "")
	s.do(t, "start web")
	s.AwaitNoProblem(t, reason.AddressDown, "")
	fixture.Dial(t, s.Client, mail).Close()
	s.do(t, "stop set/web")
	s.do(t, "start mail")
	s.do(t, "rm web")
	awaitAddresses(t, s.Beta, "10.77.0.13", "fd77::13", own)
	s.do(t, "release mail")
	s.do(t, "adopt mail --unit mail --host beta --address "+own+"/24")
	s.do(t, "release mail")
	for _, w := range s.Workers {
		s.reboot(t, w)
	}
	awaitAddresses(t, s.Alpha, spare, own6)
	awaitAddresses(t, s.Beta, "10.77.0.13", "fd77::13", own)
	fixture.Dial(t, s.Client, mail)
}
