package coordinator

import (
	"slices"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

func TestAnUpdateThatTheLeaderCannotFinishIsReportedUntilItEnds(t *testing.T) {
	for name, end := range map[string]func(*testing.T, *cluster){
		"by the leader": func(t *testing.T, c *cluster) {
			c.waitLong("the record has the update", func() bool { return slices.Contains(c.redisNow().Spec.Env, "RELEASE=2") })
		},
		"by another update": func(t *testing.T, c *cluster) {
			spec := c.redisNow().Spec
			spec.Env = []string{"RELEASE=3"}
			must(c.any().UpdateWorkload(t.Context(), "redis", api.UpdateRequest{Spec: spec}))(t)
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 1, func(t *testing.T, c *cluster) {
				c.world.serve = func(h *fakeWorker) workerapi.Calls { return lateWorker{restarter{fakeWorker: h}, 0} }
				alpha := c.addHost("alpha")
				c.run("redis", "alpha")
				c.world.fail(fault{host: "alpha", call: "Update", times: 1, err: errs.New(errs.Failed, "no space left")})
				c.world.mu.Lock()
				taken := &alpha.trees["redis"].spec
				taken.Env, taken.Revision = []string{"RELEASE=2"}, taken.Revision+1
				c.world.mu.Unlock()
				c.awaitHealth("warning; " + reason.UpdateUnfinished + " workload/redis")
				end(t, c)
				c.awaitHealth("ok")
			})
		})
	}
}
