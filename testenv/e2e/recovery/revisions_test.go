package recovery

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/internal/fixture"
)

// revised is a cluster whose workloads are redis servers without files, in a network.
type revised struct{ mishaps }

const memoryOnly = " -- redis-server --save '' --protected-mode no"

// TestRevisionsWithinAnEpoch changes trees, specs, ports and networks without a move, and then goes back to older restore
// points and to an older record.
func TestRevisionsWithinAnEpoch(t *testing.T) {
	c := fixture.New(t, cluster.Options{Workers: three})
	r := revised{mishaps{t, &field{Cluster: c}}}
	r.do(`drover network add inner 10.67.0.0/16
		drover run blue --host alpha --network inner --publish 6400:6379 --restart on-failure` + memoryOnly + `
		drover protect blue --every 3s --to gamma`)

	r.keepsTheLastPointOfEachTree()
	r.recoversWithTheNewerSettings()
	r.rebuildsFromAnOldRecord()
}

func TestTheNextLeaderFinishesAnInterruptedUpdate(t *testing.T) {
	r := revised{mishaps{t, &field{Cluster: fixture.New(t, cluster.Options{Workers: three[:2]})}}}
	logs := func(word string) {
		fixture.AwaitSh(r, r.Coordinators[0].Host, "slow is "+word, "drover logs slow | grep "+word)
	}
	r.do(`drover network add inner 10.67.0.0/16
		drover run slow --host alpha --network inner --publish 6400:80 -- \
			sh -c 'trap "echo ending" TERM; echo ready; while :; do sleep 1000 & wait; done'`)
	logs("ready")
	r.do("drover update slow --env RELEASE=2 --publish 6401:80 --grace 5s >/dev/null 2>&1 &")
	logs("ending")
	r.withoutCoordinator("true")
	w := r.AwaitWorkload(r, "slow", "the record has the update", func(w api.Workload) bool { return slices.Contains(w.Spec.Env, "RELEASE=2") })
	if len(w.Spec.Publish) != 1 {
		t.Errorf("on its host's word, it publishes %v", w.Spec.Publish)
	}
	r.Insist(r, "migrate", "slow", "--to", "beta", "--policy", "must-move")
	r.do(`test "$(drover exec slow -- printenv RELEASE)" = 2`)
}

// set writes a value through a published port.
func (r revised) set(port int, value string) {
	r.Helper()
	fixture.AwaitSh(r, r.Coordinators[0].Host, "a server takes "+value,
		fmt.Sprintf("timeout 2 redis-cli -h %s -p %d set v %s | grep OK", linkAddress(r.Alpha.Host), port, value))
}

// serves waits until a published port of every host leads to the server with that value.
func (r revised) serves(port int, value string) {
	r.Helper()
	for _, w := range r.Workers {
		fixture.AwaitSh(r, r.Coordinators[0].Host, w.Name+" leads to "+value,
			fmt.Sprintf(`test "$(timeout 2 redis-cli -h %s -p %d get v)" = '%s'`, linkAddress(w.Host), port, value))
	}
}

// pointsFromNow waits for a point of blue that is taken from now on, and until the earlier ones have their times.
func (r revised) pointsFromNow(count int) []api.Point {
	r.Helper()
	now := time.Now()
	return r.awaitPoints("blue", fmt.Sprint("blue has a new point, and ", count, " in all"), func(all []api.Point) bool {
		return len(all) == count && all[0].Time.After(now) && !slices.ContainsFunc(all[1:], func(p api.Point) bool { return p.Until.IsZero() })
	})
}

func (r revised) keepsTheLastPointOfEachTree() {
	r.set(6400, "precious")
	r.pointsFromNow(1)
	r.do("drover migrate blue --to beta --policy must-move")
	if stays := time.Until(r.pointsFromNow(2)[1].Until); stays > time.Hour {
		r.Errorf("the point from before a live move stays for %s", stays)
	}
	r.on("beta", "kill -KILL $(tail -n 1 "+r.Workload(r, "blue").Status.Cgroup+"/cgroup.procs)")
	r.AwaitWorkload(r, "blue", "blue is restarted", func(w api.Workload) bool { return w.Restarts == 1 })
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

	before := r.Workload(r, "blue").Restarts
	r.do("drover exec blue -- redis-cli shutdown nosave || true") // only the later policy restarts after that
	r.AwaitWorkload(r, "blue", "blue is restarted", func(w api.Workload) bool { return w.Restarts > before })
}

func (r revised) rebuildsFromAnOldRecord() {
	const state = "/var/lib/drover-coordinator"
	address, _, _ := strings.Cut(r.Workload(r, "green").Spec.Address, "/")
	r.do("drover unprotect blue; drover checkpoint green --dir /srv/green")
	r.withoutCoordinator("cp -a " + state + " /root/old")
	r.Insist(r, "rm", "--force", "green")
	fixture.AwaitSh(r, r.Coordinators[0].Host, "teal gets what green had",
		"drover run teal --host beta --network inner --address "+address+" --publish 6400:6379"+memoryOnly)
	r.do(`drover network add later 10.68.0.0/16
		drover run late --host alpha --network later --publish 6402:6379` + memoryOnly + `
		drover stop late
		drover update blue --env RELEASE=2`)
	r.set(6400, "teal")
	r.withoutCoordinator("rm -r " + state + "; mv /root/old " + state + "; drover cluster rebuild --reason 'from tape'")
	r.AwaitState(r, "teal", workload.Running)
	r.AwaitWell(r, time.Time{})
	r.fails("restore green --host alpha --dir /srv/green", "teal")
	r.Insist(r, "rm", "--force", "green")
	r.Insist(r, "start", "late")
	r.set(6402, "late")
	r.serves(6402, "late")
	r.serves(6400, "teal")
	r.do(`drover migrate blue --to alpha --mode cold
		test "$(drover exec blue -- printenv RELEASE)" = 2`)
	fixture.Await(r, r.Cluster, "all is healthy", (*client.Client).Health, func(h api.Health) bool { return h.Status == api.HealthOK })
}

func (r revised) withoutCoordinator(script string) {
	r.Helper()
	fixture.Check(r, r.Coordinators[0].Daemon.Kill(r.Context()))
	r.do(script)
	fixture.Check(r, r.Coordinators[0].Restart(r.Context()))
}

func linkAddress(h *host.Host) string {
	ip, _, _ := strings.Cut(h.Options.Address, "/")
	return ip
}
