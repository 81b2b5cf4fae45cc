package recovery

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/migration"
	"drover/internal/reason"
	"drover/internal/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
)

// Faults of a disk, for the directory of a point. No time of a file betrays them.
const (
	// zeroedSector leaves every block of a file valid. Only the seal notices it.
	zeroedSector = `f=files/volume-0/archive; was=$(stat -c %y $f)
		dd if=/dev/zero of=$f bs=4096 count=1 conv=notrunc status=none; touch -d "$was" $f`
	// flippedBit is in the first block of memory that is no table, so a restore meets it late, when the files are in place.
	flippedBit = `perl -e 'open F, "+<", "memory/pages"; @was = stat F; $at = sysseek F, $at + 4096, 3 until $at / 4096 % 129;
		sysread F, $b, 1; sysseek F, $at, 0; syswrite F, $b ^ "\1"; utime $was[8], $was[9], "memory/pages"'`
)

// mishaps is a cluster whose workload web counts its starts. Its processes need a file that no point has.
type mishaps struct {
	*testing.T
	*field
}

const (
	needed            = "/etc/web.conf"
	pointsOfWeb       = "/var/lib/drover/points/web"
	healthSaysDamaged = "(drover health || true) | grep -x 'error: " + reason.PointDamaged + "'"
)

// TestDamagedAndUnrestorablePoints follows a workload with two copies of its points through faults of their disks, and
// through restores that fail.
func TestDamagedAndUnrestorablePoints(t *testing.T) {
	c, err := cluster.New(t.Context(), hosttest.Bed(t), cluster.Options{
		Drover: hosttest.Build(t, "./cmd/drover"), Coordinators: []string{"ceres"}, Workers: []string{"alpha", "beta", "gamma"},
		With: []string{"jq"},
	})
	must(t, err)
	m := mishaps{t, &field{Cluster: c}}
	m.everywhere("touch " + needed)
	m.on("alpha", "mkdir /srv/web; seq 50000 >/srv/web/archive")
	m.do(`drover run web --host alpha --volume /srv/web:/data -- sh -c 'echo start >>/data/starts
			test ! -e ` + needed + ` || exec 3<` + needed + `; exec sleep 100000'
		drover protect web --every 1h --copies 2 --auto --lease 5m`)

	m.findsAndRepairs()
	m.takesTheNextCopy()
	m.handsOverToADamagedHost()
	m.namesAnOlderPoint()
	m.startsOnFiles()
}

func (m mishaps) findsAndRepairs() {
	m.stored(time.Time{})
	m.harm("beta", zeroedSector)
	if said := m.do("drover points verify web"); !strings.Contains(said, "repaired on beta") {
		m.Error("the copy on beta was not repaired from the other host")
	}
	m.do("drover drill web --to beta")

	m.harm("beta", zeroedSector)
	m.harm("gamma", zeroedSector)
	harmed := time.Now()
	m.fails("drover drill web", "archive")
	m.until("the source has sent a whole point", "drover points verify web")
	m.stored(harmed)
	m.until("health is content", "! "+healthSaysDamaged)
}

func (m mishaps) takesTheNextCopy() {
	m.harm("beta", flippedBit)
	m.strike(m, m.worker(m, "alpha"), false)
	m.do("drover cordon gamma") // beta is tried first
	m.repair(m, m.worker(m, "alpha"), false)
	m.runs(3, 1)
	m.do("drover uncordon gamma")

	m.protect("--auto=false")
	m.do("drover stop web")
	w := m.web()
	m.harm("alpha", flippedBit)
	m.do("drover recover web --to alpha")
	m.runs(w.Epoch+3, 1)
}

// handsOverToADamagedHost drains the only intact copy to the host of the other one.
func (m mishaps) handsOverToADamagedHost() {
	m.stored(time.Time{})
	m.do("drover stop web")
	m.harm("beta", zeroedSector)
	m.do("drover cordon alpha gamma")
	m.until("gamma has handed its points over", "drover points web --json | jq -e 'all(.points[]; .host != \"gamma\")'")
	m.do("drover uncordon alpha gamma; drover recover web")
	m.runs(0, 1)
}

func (m mishaps) namesAnOlderPoint() {
	m.do("drover protect web --every 1s --keep 2x24h")
	m.until("it has an older point", `test $(drover points web --json | jq '.points[0].epoch as $e | [.points[] | select(.epoch == $e).time] | unique | length') -gt 1`)
	m.protect("--every 1h")
	m.do("drover stop web")
	for _, host := range m.web().Newest.Hosts {
		m.harm(host, zeroedSector)
	}
	m.fails("drover recover web", "drover recover web --point ")
	m.fails("drover points verify web", "DAMAGED")
	m.until("health reports it", healthSaysDamaged)
	hosttest.Follow(m, "recovery.md", "A point is damaged", m.Coordinators[0].Host)
	m.runs(0, 1)
}

func (m mishaps) startsOnFiles() {
	m.stored(time.Time{})
	m.do("drover stop web")
	m.everywhere("rm " + needed)
	m.fails("drover recover web", "drover recover web --files-only")
	m.everywhere("touch " + needed)
	begun := time.Now()
	hosttest.Follow(m, "recovery.md", "The processes cannot be restored", m.Coordinators[0].Host)
	was := m.runs(0, 2)

	m.stored(begun)
	m.everywhere("rm " + needed)
	m.strike(m, m.worker(m, was.Owner), false)
	m.repair(m, m.worker(m, was.Owner), false)
	if r := m.runs(was.Epoch+1, 3).Recovery; !r.FilesOnly {
		m.Errorf("the failover is %+v", r)
	}
}

func (m mishaps) do(script string) string {
	m.Helper()
	return hosttest.Shell(m, m.Coordinators[0].Host, script)
}

func (m mishaps) fails(script, with string) {
	m.Helper()
	if said, err := hosttest.TryShell(m, m.Coordinators[0].Host, script); err == nil || !strings.Contains(said, with) {
		m.Fatalf("%s does not fail with %q: %v", script, with, err)
	}
}

func (m mishaps) until(what, script string) {
	m.Helper()
	hosttest.Eventually(m, what, func() bool { _, err := hosttest.TryShell(m, m.Coordinators[0].Host, script); return err == nil })
}

func (m mishaps) on(host, script string) {
	m.Helper()
	hosttest.Shell(m, m.worker(m, host).Host, script)
}

func (m mishaps) everywhere(script string) {
	m.Helper()
	for _, w := range m.Workers {
		m.on(w.Name, script)
	}
}

// harm damages both copies of the newest point on a host, and those that other hosts have sent.
func (m mishaps) harm(host, fault string) {
	m.Helper()
	m.on(host, "for d in "+pointsOfWeb+"/*/memory; do cd $d/..; "+fault+"; done")
}

func (m mishaps) web() api.Workload {
	m.Helper()
	w, err := m.Workload(m.Context(), "web")
	must(m, err)
	return w
}

// protect changes web's protection, and returns when that has its point.
func (m mishaps) protect(flags string) {
	m.Helper()
	begun := time.Now()
	m.do("drover protect web " + flags)
	m.stored(begun)
}

// stored returns when both other hosts have a point of the running tree from after a time, twice each.
func (m mishaps) stored(after time.Time) {
	m.Helper()
	hosttest.Eventually(m, "two hosts have the newest point", func() bool {
		w := m.web()
		return w.Newest != nil && w.Newest.Epoch == w.Epoch && w.Newest.Time.After(after) &&
			len(w.Newest.Hosts) == 2 && !slices.Contains(w.Newest.Hosts, w.Owner) &&
			(w.Protection.Lease == 0 || w.Lease != nil && w.Lease.Confirmed)
	})
	for _, host := range m.web().Newest.Hosts {
		hosttest.Eventually(m, host+" has its second copy", func() bool {
			_, err := hosttest.TryShell(m, m.worker(m, host).Host, "cd "+pointsOfWeb+"; test -e a/memory/seal -a -e b/memory/seal; ! pgrep -x cp")
			return err == nil
		})
	}
}

// runs returns web once it runs at that epoch or a later one. It checks its files.
func (m mishaps) runs(epoch migration.Epoch, starts int) (w api.Workload) {
	m.Helper()
	hosttest.Eventually(m, "web runs again", func() bool {
		w = m.web()
		return w.Epoch >= epoch && w.Status.State == workload.Running
	})
	m.until("web has its files", "drover exec web -- sh -ec 'seq 50000 | cmp - /data/archive; wc -l </data/starts' | grep -x "+strconv.Itoa(starts))
	return w
}
