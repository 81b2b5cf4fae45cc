package coordinator

import (
	"encoding/json"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/coordinator/status"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

func (h *fakeWorker) answerSurvey(w http.ResponseWriter, r *http.Request) {
	var asked workerapi.SurveyRequest
	json.NewDecoder(r.Body).Decode(&asked)
	h.world.mu.Lock()
	defer h.world.mu.Unlock()
	json.NewEncoder(w).Encode(workerapi.Survey{Generation: asked.Generation, Workloads: h.statuses(), Points: h.keptPoints()})
}

// rebuildAfter keeps what missed does from c3, and then makes that the only coordinator.
func (c *cluster) rebuildAfter(missed func()) {
	c.t.Helper()
	c.waitFor("c3 has caught up", func() bool {
		l, survivor := c.leader(), c.coordinators["c3"].node
		return l != nil && survivor.View().Index == l.node.View().Index
	})
	cfg, off := c.halt("c3")[0], []string{"c1", "c2"}
	missed()
	c.halt(off...)
	for name, h := range c.world.hosts {
		if h.dead {
			off = append(off, name)
		}
	}
	must(Rebuild(c.t.Context(), cfg, RebuildOptions{Off: off, Reason: "fire"}))(c.t)
	c.start(cfg)
	c.waitFor("it leads", func() bool { return c.leader() != nil })
}

// decisions are what may happen to redis. A step that is refused changes nothing.
var decisions = map[string]func(*cluster){
	"stop":   func(c *cluster) { c.any().Stop(c.t.Context(), "redis", 0, 0) },
	"rm":     func(c *cluster) { c.remove(api.RemoveOptions{Force: true}) },
	"revive": func(c *cluster) { c.restore("gamma", "/checkpoint") },
	"point":  func(c *cluster) { c.protect(everyMinute("beta")) },
	"move":   func(c *cluster) { c.finish(c.migrate("redis", "gamma", workerapi.MoveOptions{}).ID) },
	"alpha":  func(c *cluster) { c.dies(c.world.hosts["alpha"]) },
	"gamma":  func(c *cluster) { c.dies(c.world.hosts["gamma"]) },
}

// After a rebuild, health is ok only if a service runs, or its owner has the files that a start needs.
func TestHealthTellsWhatARebuildHasMissed(t *testing.T) {
	// The survivor knows what is before the bar. A host's name is its death.
	histories := map[string]workload.State{
		"| stop":                            workload.Exited,
		"| move stop":                       workload.Exited,
		"| rm":                              workload.Lost,
		"| alpha":                           workload.Lost,
		"| move gamma":                      workload.Lost,
		"stop |":                            workload.Exited,
		"stop | revive":                     workload.Running,
		"stop | revive stop":                workload.Exited,
		"stop | rm":                         workload.Lost,
		"stop | revive rm":                  workload.Lost,
		"stop | alpha":                      workload.Lost,
		"stop | revive point gamma":         workload.Lost,
		"point stop | rm":                   workload.Lost,
		"point stop | revive point stop rm": workload.Lost,
	}
	for _, history := range slices.Sorted(maps.Keys(histories)) {
		t.Run(history, func(t *testing.T) {
			inBubble(t, 3, func(t *testing.T, c *cluster) {
				c.withHosts("alpha", "beta", "gamma")
				c.keepRecoveryKeyApart()
				c.runDB("alpha")
				play := func(steps string) {
					for step := range strings.FieldsSeq(steps) {
						decisions[step](c)
					}
				}
				known, missed, _ := strings.Cut(history, "|")
				play(known)
				c.rebuildAfter(func() { play(missed) })
				wait.Sleep(t.Context(), 3*status.ReportDelay) // older reports prove nothing
				if want := histories[history]; want == workload.Lost {
					c.awaitHealth("error; " + reason.WorkloadLost + " workload/redis")
					if advice := c.why(reason.WorkloadLost).Command + c.why(reason.WorkloadExited).Command; strings.Contains(advice, "drover start") {
						t.Errorf("it cannot be started, and the advice is: %s", advice)
					}
				} else {
					c.awaitHealth("ok")
					if w := must(c.any().Workload(t.Context(), "redis"))(t); w.Status.State != want || c.redisNow().FilesUnsure {
						t.Errorf("it is %s on %s, want %s with its files", w.Status.State, w.Owner, want)
					}
				}
			})
		})
	}
}
