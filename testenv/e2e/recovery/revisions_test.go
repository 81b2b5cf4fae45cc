package recovery

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
)

// revised is a cluster whose workloads are redis servers without files, in a network.
type revised struct{ mishaps }

const memoryOnly = " -- redis-server --save '' --protected-mode no"

// TestRevisionsWithinAnEpoch changes trees, specs, ports and networks without a move, and then goes back to older restore
// points and to an older record.
func TestRevisionsWithinAnEpoch(t *testing.T) {
	c, err := cluster.New(t.Context(), hosttest.Bed(t), cluster.Options{
		Drover: hosttest.Build(t, "./cmd/drover"), Coordinators: []string{"ceres"}, Workers: []string{"alpha", "beta", "gamma"},
	})
	must(t, err)
	r := revised{mishaps{t, &field{Cluster: c}}}
	r.do(`drover network add inner 10.67.0.0/16
		drover run blue --host alpha --network inner --publish 6400:6379 --restart on-failure` + memoryOnly + `
		drover protect blue --every 3s --to gamma`)

	r.keepsTheLastPointOfEachTree()
	r.recoversWithTheNewerSettings()
	r.rebuildsFromAnOldRecord()
}

// set writes a value through a published port.
func (r revised) set(port int, value string) {
	r.Helper()
	r.until("a server takes "+value, fmt.Sprintf("timeout 2 redis-cli -h %s -p %d set v %s | grep OK", linkAddress(r.worker(r, "alpha").Host), port, value))
}

// serves waits until a published port of every host leads to the server with that value.
func (r revised) serves(port int, value string) {
	r.Helper()
	for _, w := range r.Workers {
		r.until(w.Name+" leads to "+value, fmt.Sprintf(`test "$(timeout 2 redis-cli -h %s -p %d get v)" = '%s'`, linkAddress(w.Host), port, value))
	}
}

func (r revised) shown(name string) api.Workload {
	r.Helper()
	w, err := r.Workload(r.Context(), name)
	must(r, err)
	return w
}

// pointsFromNow waits for a point of blue that is taken from now on, and until the earlier ones have their times.
func (r revised) pointsFromNow(count int) (all []api.Point) {
	r.Helper()
	now := time.Now()
	hosttest.Eventually(r, fmt.Sprint("blue has a new point, and ", count, " in all"), func() bool {
		var list api.PointList
		must(r, r.JSON(r.Context(), &list, "points", "blue"))
		all = list.Points
		return len(all) == count && all[0].Time.After(now) && !slices.ContainsFunc(all[1:], func(p api.Point) bool { return p.Until.IsZero() })
	})
	return all
}

func (r revised) keepsTheLastPointOfEachTree() {
	r.set(6400, "precious")
	r.pointsFromNow(1)
	r.do("drover migrate blue --to beta --policy must-move")
	if stays := time.Until(r.pointsFromNow(2)[1].Until); stays > time.Hour {
		r.Errorf("the point from before a live move stays for %s", stays)
	}
	r.on("beta", "kill -KILL $(tail -n 1 "+r.shown("blue").Status.Cgroup+"/cgroup.procs)")
	hosttest.Eventually(r, "blue is restarted", func() bool { return r.shown("blue").Restarts == 1 })
	if stays := time.Until(r.pointsFromNow(3)[1].Until); stays < 23*time.Hour {
		r.Errorf("the point from before a crash stays for %s", stays)
	}
}

func (r revised) recoversWithTheNewerSettings() {
	r.do(`drover update blue --unpublish 6400 --publish 6401:6379 --restart always
		drover run green --host alpha --network inner --publish 6400:6379` + memoryOnly + `
		drover stop blue`)
	r.set(6400, "green")
	if said := r.do("drover recover blue --dry-run"); !strings.Contains(said, "--point ") {
		r.Error("a dry run does not name the earlier point")
	}
	advice := regexp.MustCompile(`(drover stop blue), then (drover recover blue --point \S+)`).FindStringSubmatch(r.do("drover recover blue 2>&1"))
	if advice == nil {
		r.Fatal("the recovery of the empty tree does not name the earlier point")
	}
	r.do(advice[1] + "\n" + advice[2])
	r.serves(6401, "precious")
	r.serves(6400, "green")

	before := r.shown("blue").Restarts
	r.do("drover exec blue -- redis-cli shutdown nosave || true") // only the later policy restarts after that
	hosttest.Eventually(r, "blue is restarted", func() bool { return r.shown("blue").Restarts > before })
}

func (r revised) rebuildsFromAnOldRecord() {
	const state = "/var/lib/drover-coordinator"
	address, _, _ := strings.Cut(r.shown("green").Spec.Address, "/")
	r.do("drover unprotect blue; drover checkpoint green --dir /srv/green")
	r.withoutCoordinator("cp -a " + state + " /root/old")
	r.until("green is removed", "drover rm --force green")
	r.until("teal gets what green had", "drover run teal --host beta --network inner --address "+address+" --publish 6400:6379"+memoryOnly)
	r.do(`drover network add later 10.68.0.0/16
		drover run late --host alpha --network later --publish 6402:6379` + memoryOnly + `
		drover stop late
		drover update blue --env RELEASE=2`)
	r.set(6400, "teal")
	r.withoutCoordinator("rm -r " + state + "; mv /root/old " + state + "; drover cluster rebuild --reason 'from tape'")
	r.until("teal is known", "drover show teal | grep '^state.*running' && ! drover hosts | grep silent")
	r.fails("drover restore green --host alpha --dir /srv/green", "teal")
	r.until("green is removed again", "drover rm --force green")
	r.until("late starts where it was", "drover start late")
	r.set(6402, "late")
	r.serves(6402, "late")
	r.serves(6400, "teal")
	r.do(`drover migrate blue --to alpha --mode cold
		test "$(drover exec blue -- printenv RELEASE)" = 2`)
	r.until("health is content", "drover health")
}

func (r revised) withoutCoordinator(script string) {
	r.Helper()
	must(r, r.Coordinators[0].Daemon.Kill(r.Context()))
	r.do(script)
	must(r, r.Coordinators[0].Restart(r.Context()))
}

func linkAddress(h *host.Host) string {
	ip, _, _ := strings.Cut(h.Options.Address, "/")
	return ip
}
