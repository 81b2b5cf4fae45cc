package install

import (
	"os"
	"os/exec"
	"strings"
	"testing"

	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/testenv/release"
	"drover/testenv/rootfs"
)

// byHand is how release 7af9d65 said that it is installed, for a single host.
const byHand = `useradd --system --home-dir /var/lib/drover-coordinator --shell /usr/sbin/nologin drover
drover cluster init home --advertise alpha:7201
chown -R drover: /var/lib/drover-coordinator && chown drover: /etc/drover/coordinator.yaml
systemctl enable --now drover-coordinator
drover status
drover token new | drover join --token - --advertise alpha:7202
systemctl enable --now drover-worker`

// installByHand returns a host that runs the first release, installed without a package, and the service web under it.
func installByHand(t *testing.T) *host.Host {
	t.Helper()
	root, err := rootfs.ModuleRoot()
	if err != nil {
		t.Fatal(err)
	}
	program, err := release.Build(t.Context(), release.Commits[0], release.Drover)
	if err != nil {
		t.Fatal(err)
	}
	alpha := bareHosts(t, "alpha")["alpha"]
	if err := alpha.Install(program, "/usr/local/bin/drover"); err != nil {
		t.Fatal(err)
	}
	for _, unit := range []string{"drover-coordinator.service", "drover-worker.service"} {
		file := release.Commits[0] + ":configs/systemd/" + unit
		text, err := exec.CommandContext(t.Context(), "git", "-C", root, "show", file).Output()
		if err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(alpha.Path("/etc/systemd/system/"+unit), text, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	shell(t, alpha, byHand)
	hosttest.Eventually(t, "a tree runs", func() bool {
		_, err := try(t, alpha, "drover run web --host alpha -- sleep 86399")
		return err == nil
	})
	return alpha
}

// isPutOff installs the package, which must fail with a text and leave the daemons as they are.
func isPutOff(t *testing.T, alpha *host.Host, text string) {
	t.Helper()
	const daemons = "systemctl show -P MainPID drover-coordinator drover-worker"
	before := shell(t, alpha, daemons)
	said, err := try(t, alpha, "apt-get install ./drover_*.deb")
	if err == nil || !strings.Contains(said, text) || !strings.Contains(said, "dpkg --configure drover") {
		t.Errorf("the installation ends with %v, and does not say %q and what to do", err, text)
	}
	if now := shell(t, alpha, daemons); now != before {
		t.Errorf("the daemons were %q and are %q", before, now)
	}
}

func TestThePackageWaitsUntilNoKeeperIsTooOld(t *testing.T) {
	const firstCapable = 3 // 0.4.0
	program, err := release.Build(t.Context(), release.Commits[firstCapable], release.Drover)
	if err != nil {
		t.Fatal(err)
	}
	alpha := installByHand(t)
	if err := alpha.Install(program, "/usr/local/bin/drover"); err != nil {
		t.Fatal(err)
	}
	shell(t, alpha, "systemctl restart drover-coordinator drover-worker")

	isPutOff(t, alpha, "web has a keeper from before 0.4.0")
	hosttest.Eventually(t, "the old daemons restart the service", func() bool {
		_, err := try(t, alpha, "drover restart web --grace 100ms")
		return err == nil
	})
	shell(t, alpha, "dpkg --configure drover")
	if worker := shell(t, alpha, "readlink /proc/$(systemctl show -P MainPID drover-worker)/exe"); worker != "/usr/bin/drover\n" {
		t.Errorf("the worker runs %s", worker)
	}
}

func TestThePackageTakesOverWhatWasCopiedByHand(t *testing.T) {
	alpha := installByHand(t)
	tree := shell(t, alpha, "pgrep -xf 'sleep 86399'")

	isPutOff(t, alpha, "stop the daemons of all hosts")
	shell(t, alpha, "systemctl stop drover-worker drover-coordinator; dpkg --configure drover")
	for _, unit := range []string{"drover-coordinator", "drover-worker"} {
		said := shell(t, alpha, "unit="+unit+`
systemctl is-enabled $unit
systemctl show -P FragmentPath $unit
readlink /proc/$(systemctl show -P MainPID $unit)/exe`)
		if want := "enabled\n/usr/lib/systemd/system/" + unit + ".service\n/usr/bin/drover\n"; said != want {
			t.Errorf("%s is\n%snot\n%s", unit, said, want)
		}
	}
	same := func() {
		t.Helper()
		hosttest.Eventually(t, "the worker has its tree again", func() bool {
			said, _ := try(t, alpha, "drover list")
			return strings.Contains(said, "running")
		})
		if now := shell(t, alpha, "pgrep -xf 'sleep 86399'"); now != tree {
			t.Errorf("the tree was process %s and is %s", tree, now)
		}
	}
	same()

	// A unit that somebody has changed stays.
	shell(t, alpha, `cd /etc/systemd/system
sed 's/^RestartSec=.*/RestartSec=7/' /usr/lib/systemd/system/drover-worker.service >drover-worker.service`)
	said := shell(t, alpha, "apt-get install --reinstall ./drover_*.deb")
	if !strings.Contains(said, "drover-worker.service stays, because it was changed") {
		t.Error("it is not said that the changed unit stays")
	}
	if file := shell(t, alpha, "systemctl show -P FragmentPath drover-worker"); !strings.HasPrefix(file, "/etc/") {
		t.Errorf("the unit is now %s", file)
	}
	same()

	// What root's own coordinator has written the unit's user cannot open, and is told how to.
	shell(t, alpha, "systemctl stop drover-coordinator; chown -R root: /var/lib/drover-coordinator/record")
	said, err := try(t, alpha, "runuser -u drover -- drover coordinator")
	_, mend, told := strings.Cut(said, "As root, give the directory to this one: ")
	if err == nil || !told {
		t.Fatal("the coordinator does not say how to give it its record")
	}
	shell(t, alpha, mend+"\nsystemctl start drover-coordinator")
}
