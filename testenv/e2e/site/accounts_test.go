package site

import (
	_ "embed"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
)

//go:embed testdata/mail.sh
var mailScript string

// hasPassword asks the helper of PAM, as a mail server does.
func hasPassword(t *testing.T, m *cluster.Member, user, password string) bool {
	t.Helper()
	return fixture.Try(t, m.Host, "sh", "-c", `printf '%s\0' "$1" | unix_chkpwd "$0" nonull`, user, password).Code == 0
}

// admitsBySSH reports whether a host's sshd lets a user with a key in, if only to forward ports.
func admitsBySSH(t *testing.T, m *cluster.Member, user string) bool {
	t.Helper()
	fixture.Sh(t, m.Host, `test -e /root/key || ssh-keygen -qN '' -t ed25519 -f /root/key; install -m 644 /root/key.pub /etc/ssh/test_keys
		echo 'AuthorizedKeysFile /etc/ssh/test_keys' >/etc/ssh/sshd_config.d/test.conf; systemctl start ssh`)
	a := fixture.Try(t, m.Host, "ssh", "-v", "-i", "/root/key", "-oBatchMode=yes", "-oStrictHostKeyChecking=no", user+"@127.0.0.1", "true")
	return strings.Contains(a.Complaint, "Authenticated to")
}

func TestAccountsFollowAMailServer(t *testing.T) {
	c := fixture.New(t, cluster.Options{Systemd: true, Workers: []string{"alpha", "beta", "gamma"}})
	alpha, beta, gamma := c.Member(t, "alpha"), c.Member(t, "beta"), c.Member(t, "gamma")
	fixture.Sh(t, alpha.Host, mailScript+"echo root:old | chpasswd")
	fixture.AwaitSh(t, alpha.Host, "the server listens", "nc -z 127.0.0.1 2500")
	c.Do(t, "adopt", "mta", "--unit", "mta", "--host", "alpha", "--volume", "/var/mail", "--address", address+"/24")
	said := c.Do(t, "doctor", "mta", "--to", "beta", "--json")
	c.Move(t, "mta", "gamma") // brings the unit, which a cold move does not
	c.Move(t, "mta", "alpha")
	fixture.Sh(t, gamma.Host, "userdel ann; userdel bob; systemd-run -qu shop sleep 1d")
	fixture.Sh(t, beta.Host, "cat >/etc/systemd/system/mta.service <<'END'\n"+fixture.Sh(t, alpha.Host, "cat /etc/systemd/system/mta.service")+"\nEND")
	fixture.Check(t, beta.Install(alpha.Path("/usr/local/bin/mta"), "/usr/local/bin/mta"))

	t.Log("a move that is rolled back leaves no account")
	const files = "cd /etc; sort passwd shadow group gshadow subuid subgid"
	before := fixture.Sh(t, beta.Host, "systemctl daemon-reload; touch /run/broken; "+files)
	if a := c.Ask(t, "migrate", "mta", "--to", "beta", "--mode", "cold"); a.Code == 0 {
		t.Fatalf("the move has succeeded: %s", a)
	}
	fixture.Sh(t, beta.Host, "journalctl -u drover-worker | grep 'accounts have come'; rm /run/broken")
	fixture.AwaitSh(t, beta.Host, "the users are gone", "! id ann")
	if after := fixture.Sh(t, beta.Host, files); after != before {
		t.Errorf("beta had\n%s\nand has\n%s", before, after)
	}

	t.Log("a replacement gets the logins, and a password that is changed in the pause")
	fixture.AwaitSh(t, alpha.Host, "the server listens", "nc -z 127.0.0.1 2500")
	fixture.Sh(t, alpha.Host, "echo ann:second >/run/late")
	c.Move(t, "mta", "beta", "--mode", "cold")
	const ids = "id ann; id bob; id filter; getent passwd ann; grep ann /etc/subuid"
	if got, want := fixture.Sh(t, beta.Host, ids), fixture.Sh(t, alpha.Host, ids); got != want {
		t.Errorf("beta has\n%s\nand alpha has\n%s", got, want)
	}
	if !hasPassword(t, beta, "ann", "second") || hasPassword(t, beta, "root", "old") || !admitsBySSH(t, beta, "ann") {
		t.Errorf("beta has the wrong passwords or logins:\n%s", fixture.Sh(t, beta.Host, files))
	}

	t.Log("a drill and a recovery have what was changed since, and a host with a service of its own grants no login")
	c.Do(t, "protect", "mta", "--every", "2s", "--to", "gamma")
	fixture.Sh(t, beta.Host, `useradd -s /bin/bash -G sudo dave; printf 'ann:third\ndave:first\n' | chpasswd; userdel bob`)
	changed := time.Now()
	c.AwaitWorkload(t, "mta", "there is a later point", func(w api.Workload) bool {
		return w.Status.Points != nil && w.Status.Points.Newest.After(changed)
	})
	said += c.Do(t, "drill", "mta", "--http", "2500/dave")
	fixture.Sh(t, gamma.Host, "! id dave")
	hash := fixture.Sh(t, beta.Host, "grep ^ann: /etc/shadow | cut -d'$' -f5 | cut -d: -f1")
	fixture.Check(t, beta.Kill(t.Context()))
	c.AwaitHost(t, "beta", "beta has been silent for a while", func(h api.Host) bool {
		return h.State == "silent" && time.Since(h.LastSeen) > 10*time.Second
	})
	said += c.Do(t, "recover", "mta", "--off", "beta", "--reason", "power cut")
	fixture.Sh(t, gamma.Host, `test "$(id -nG ann; id -nG dave)" = "$(printf 'ann mail\ndave')"; if id bob; then false; fi`)
	if !hasPassword(t, gamma, "ann", "third") || !hasPassword(t, gamma, "dave", "first") || admitsBySSH(t, gamma, "dave") {
		t.Errorf("gamma has the wrong passwords or logins:\n%s", fixture.Sh(t, gamma.Host, files))
	}

	t.Log("the first host gets the changes when the service returns")
	c.Do(t, "unprotect", "mta")
	said += c.Do(t, "doctor", "mta", "--to", "alpha", "--json")
	c.Move(t, "mta", "alpha")
	fixture.Sh(t, alpha.Host, "id -nG dave | grep -w sudo; ! id bob")
	if !hasPassword(t, alpha, "ann", "third") {
		t.Error("an earlier password is valid again")
	}

	said += fixture.Sh(t, gamma.Host, "journalctl -u drover-worker") + c.Do(t, "show", "mta", "--json")
	found := fixture.Try(t, c.Coordinators[0].Host, "grep", "-rlF", "-e", hash, "/var/lib", "/var/log")
	if len(hash) < 20 || strings.Contains(said, "$y$") || found.Out != "" {
		t.Errorf("a hash such as %q is in %q, or in\n%s", hash, found.Out, said)
	}
}

func TestAHardenedUnitNeedsItsUserBeforeItMoves(t *testing.T) {
	c := fixture.New(t, cluster.Options{Systemd: true, Workers: []string{"alpha", "beta"}})
	for _, m := range c.Workers {
		fixture.Sh(t, m.Host, `printf '[Service]\nType=exec\nUser=safe\nPrivateTmp=yes\nExecStart=sleep 1d\n' >/etc/systemd/system/safe.service`)
	}
	fixture.Sh(t, c.Member(t, "alpha").Host, "useradd -r -u 650 safe; systemctl start safe")
	c.Do(t, "adopt", "safe", "--unit", "safe", "--host", "alpha")
	c.Refuses(t, errs.Refused, []string{"user safe is 650"}, "migrate", "safe", "--to", "beta")
	c.Do(t, "prepare", "beta")
	c.Move(t, "safe", "beta")
}
