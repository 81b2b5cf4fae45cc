package recovery

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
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
	needed      = "/var/lib/words"
	pointsOfWeb = "/var/lib/drover/points/web"
)

// TestDamagedAndUnrestorablePoints follows a workload with two copies of its points through faults of their disks, and
// through restores that fail.
func TestDamagedAndUnrestorablePoints(t *testing.T) {
	c := fixture.New(t, cluster.Options{Workers: three, With: []string{"jq"}})
	m := mishaps{t, &field{Cluster: c}}
	m.everywhere("touch " + needed)
	m.on("alpha", "mkdir /srv/web; seq 50000 >/srv/web/archive")
	m.do(`drover run web --host alpha --no-find-volumes --volume /srv/web:/data -- sh -c 'echo start >>/data/starts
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
	m.fails("drill web", "archive")
	m.Insist(m, "points", "verify", "web") // until the source has sent a whole point
	m.stored(harmed)
	m.AwaitNoProblem(m, reason.PointDamaged, "")
}

func (m mishaps) takesTheNextCopy() {
	m.harm("beta", flippedBit)
	m.strike(m, m.Alpha, false)
	m.do("drover cordon gamma") // beta is tried first
	m.repair(m, m.Alpha, false)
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
	m.awaitPoints("web", "gamma has handed its points over", func(all []api.Point) bool {
		return !slices.ContainsFunc(all, func(p api.Point) bool { return p.Host == "gamma" })
	})
	m.do("drover uncordon alpha gamma; drover recover web")
	m.runs(0, 1)
}

func (m mishaps) namesAnOlderPoint() {
	m.do("drover protect web --every 1s --keep 2x24h")
	m.awaitPoints("web", "it has an older point", func(all []api.Point) bool {
		return slices.ContainsFunc(all, func(p api.Point) bool { return p.Epoch == all[0].Epoch && !p.Time.Equal(all[0].Time) })
	})
	m.protect("--every 1h")
	m.do("drover stop web")
	for _, host := range m.web().Newest.Hosts {
		m.harm(host, zeroedSector)
	}
	m.fails("recover web", "drover recover web --point ")
	m.fails("points verify web", "DAMAGED")
	if p := m.AwaitProblem(m, reason.PointDamaged, ""); p.Severity != api.HealthError {
		m.Errorf("health has %+v", p)
	}
	hosttest.Follow(m, "recovery.md", "A point is damaged", m.Coordinators[0].Host)
	m.runs(0, 1)
}

func (m mishaps) startsOnFiles() {
	m.stored(time.Time{})
	m.do("drover stop web")
	m.everywhere("rm " + needed)
	m.fails("recover web --final-state stopped", "drover recover web --files-only")
	m.everywhere("touch " + needed)
	begun := time.Now()
	hosttest.Follow(m, "recovery.md", "The processes cannot be restored", m.Coordinators[0].Host)
	was := m.runs(0, 2)

	m.do("drover protect web --or-files-only=false")
	m.stored(begun)
	owner := m.Member(m, was.Owner)
	for _, w := range m.Workers {
		if w != owner { // a point that is still due would carry the deleted file, and could be restored
			m.on(w.Name, "rm "+needed)
		}
	}
	m.strike(m, owner, false)
	fixture.Check(m, owner.Boot(m.Context()))
	m.on(owner.Name, "rm "+needed)
	fixture.Check(m, owner.Restart(m.Context()))
	if r := m.runs(was.Epoch+1, 3).Recovery; !r.FilesOnly || !strings.Contains(r.Unrestorable, needed) {
		m.Errorf("the failover is %+v", r)
	}
}

// do runs a script as the operator types it.
func (m mishaps) do(script string) string {
	m.Helper()
	return hosttest.Shell(m, m.Coordinators[0].Host, script)
}

// fails ends the test unless drover fails with the words of a line, and says a text.
func (m mishaps) fails(line, with string) {
	m.Helper()
	if a := m.Ask(m, strings.Fields(line)...); a.Code == 0 || !strings.Contains(a.Out+a.Complaint, with) {
		m.Fatalf("drover %s does not fail with %q: %s", line, with, a)
	}
}

// awaitPoints returns a workload's restore points once they satisfy holds.
func (m mishaps) awaitPoints(name, what string, holds func([]api.Point) bool) []api.Point {
	m.Helper()
	return fixture.Await(m, m.Cluster, what, fixture.Of((*client.Client).Points, name), func(l api.PointList) bool { return holds(l.Points) }).Points
}

func (m mishaps) on(host, script string) {
	m.Helper()
	hosttest.Shell(m, m.Member(m, host).Host, script)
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

func (m mishaps) web() api.Workload { return m.Workload(m, "web") }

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
	w := m.AwaitWorkload(m, "web", "two hosts have the newest point", func(w api.Workload) bool {
		return w.Newest != nil && w.Newest.Epoch == w.Epoch && w.Newest.Time.After(after) &&
			len(w.Newest.Hosts) == 2 && !slices.Contains(w.Newest.Hosts, w.Owner) &&
			(w.Protection.Lease == 0 || w.Lease != nil && w.Lease.Confirmed)
	})
	for _, host := range w.Newest.Hosts {
		fixture.AwaitSh(m, m.Member(m, host).Host, host+" has its second copy",
			"cd "+pointsOfWeb+"; test -e a/memory/seal -a -e b/memory/seal; ! pgrep -x cp")
	}
}

// runs returns web once it runs at that epoch or a later one. It checks its files.
func (m mishaps) runs(epoch migration.Epoch, starts int) api.Workload {
	m.Helper()
	w := m.AwaitWorkload(m, "web", "web runs again", func(w api.Workload) bool {
		return w.Epoch >= epoch && w.Status.State == workload.Running
	})
	m.Insist(m, "exec", "web", "--", "sh", "-ec", "seq 50000 | cmp - /data/archive; test $(wc -l </data/starts) = "+strconv.Itoa(starts))
	return w
}
