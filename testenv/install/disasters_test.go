package install

import (
	"encoding/json"
	"regexp"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/reason"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
)

// disasters is a cluster that docs/recovery.md is tried on. Its coordinator is on desk.
type disasters struct {
	*testing.T
	hosts map[string]*host.Host
	desk  *host.Host
}

func (d *disasters) do(script string) string {
	d.Helper()
	return shell(d.T, d.desk, script)
}

func (d *disasters) until(what, script string) {
	d.Helper()
	hosttest.Eventually(d, what, func() bool { _, err := try(d.T, d.desk, script); return err == nil })
}

func (d *disasters) workload(name string) (w api.Workload) {
	d.Helper()
	if err := json.Unmarshal([]byte(d.do("drover show "+name+" --json")), &w); err != nil {
		d.Fatal(err)
	}
	return w
}

// write sets db's value, and returns when a restore point has it.
func (d *disasters) write(value string) {
	d.Helper()
	d.until("db takes "+value, "timeout 2 redis-cli -h 10.0.0.50 set v "+value)
	written := time.Now()
	hosttest.Eventually(d, "a point has "+value, func() bool {
		newest := d.workload("db").Newest
		return newest != nil && newest.Time.After(written)
	})
}

func (d *disasters) reads(value string) {
	d.Helper()
	d.until("db has "+value, `test "$(timeout 2 redis-cli -h 10.0.0.50 get v)" = `+value)
}

func (d *disasters) powerOff(name string) {
	d.Helper()
	if err := d.hosts[name].Kill(d.Context()); err != nil {
		d.Fatal(err)
	}
}

// TestTheManualLeadsThroughEachDisaster follows docs/recovery.md word for word, while a cluster loses a host, then its
// coordinator, and at last its next coordinator with another host and all backups.
func TestTheManualLeadsThroughEachDisaster(t *testing.T) {
	hosts := bareHosts(t, "c1", "c2", "alpha", "beta", "gamma")
	c1 := hosts["c1"]
	for _, h := range hosts {
		shell(t, h, "dpkg -i drover_*.deb >/dev/null")
	}
	d := &disasters{t, hosts, c1}
	d.do(`drover cluster init home && systemctl start drover-coordinator
for host in alpha beta gamma; do
  drover token new | ssh $host 'drover join --token - && systemctl start drover-worker'
done
mkdir /media/safe`)
	d.until("the hosts have reported", "drover run db --host alpha --address 10.0.0.50/24 -- redis-server --protected-mode no --save ''")
	hosttest.Follow(t, "recovery.md", "Preparing", c1)
	d.do("tar c .ssh /media/safe | ssh c2 'tar x && mv media/safe /media'; drover protect db --every 2s --keep 2x1h --to gamma")

	d.write("first")
	d.powerOff("alpha")
	d.until("alpha is silent", "drover list hosts | grep '^alpha .*silent'")
	hosttest.Follow(t, "recovery.md", "Recovering a host", c1)
	d.reads("first")

	d.restoresAnOldBackup()
	d.takesOverInANewCluster()
}

// restoresAnOldBackup loses the coordinator, whose backup lacks a move, a workload, a protection and a key.
func (d *disasters) restoresAnOldBackup() {
	d.do("drover protect db --to beta --to gamma --auto --lease 5m; drover cluster backup --every 1h")
	d.do(`drover migrate db --to beta --policy must-move
drover run cache --host gamma -- sleep 100000
drover protect cache --every 1h --keep 7x1d --to beta
drover cluster rotate-keys --points`)
	d.write("second")
	db, cache := d.workload("db"), d.workload("cache")
	d.powerOff("c1")

	d.desk = d.hosts["c2"]
	hosttest.Follow(d, "recovery.md", "All coordinators are lost, with a backup", d.desk)
	for _, was := range []api.Workload{db, cache} {
		hosttest.Eventually(d, was.Name+" runs on as it did", func() bool { return d.workload(was.Name).Status.Pid == was.Status.Pid })
		if now := d.workload(was.Name); now.Owner != was.Owner || now.Epoch != was.Epoch || now.Protection == nil ||
			now.Protection.Keep.String() != was.Protection.Keep.String() {
			d.Errorf("%s was %+v\nand is %+v", was.Name, was, now)
		}
	}
	d.reads("second")
	d.until("the point of the newer workload opens", "drover drill cache")
}

// takesOverInANewCluster loses the coordinator and db's host. On the other host, cache outlives its lease.
func (d *disasters) takesOverInANewCluster() {
	d.do("drover protect cache --auto --lease 5s")
	d.write("third")
	pid := d.workload("cache").Status.Pid
	d.until("cache has its lease", "ssh gamma 'ls /run/drover/leases/cache*'")
	d.do("systemctl stop drover-coordinator; rm -r /var/lib/drover-coordinator /etc/drover/coordinator.yaml .config/drover")
	d.powerOff("beta")
	const frozen = "ssh gamma grep -qx 1 /sys/fs/cgroup/drover/cache/cgroup.freeze"
	d.until("cache is frozen", frozen)

	steps := hosttest.Commands(d, "recovery.md", "All coordinators are lost, without a backup")
	if listed := d.do(steps[0]); !regexp.MustCompile(`(?m)^cache +gamma +frozen .*\n^db +gamma .* beta$`).MatchString(listed) {
		d.Errorf("the new cluster does not list what gamma has")
	}
	d.until("health names the tree", "(drover health || true) | grep "+reason.TreesUnknown)
	for _, refused := range []string{
		"drover run cache --host gamma -- true", "drover run db --host gamma -- true", "drover take-over cache",
		"drover take-over db --recovery-key /media/safe/recovery.key --reason 'beta is not named'", "drover take-over db --off beta --reason 'no key'",
	} {
		if _, err := try(d.T, d.desk, refused); err == nil {
			d.Fatalf("%s is not refused", refused)
		}
	}
	d.do(frozen)
	for _, step := range steps[1:] {
		d.do(step)
	}
	d.reads("third")
	d.until("cache thaws", "! "+frozen)
	if now := d.workload("cache"); now.Status.Pid != pid {
		d.Errorf("cache had the pid %d, and has %d", pid, now.Status.Pid)
	}
	if p := d.workload("db").Protection; p == nil || p.Lease == 0 || p.Keep.String() != "2x1h" {
		d.Errorf("db has not got its protection back: %+v", p)
	}
}
