package coordinator

import (
	"context"
	"io"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/migration"
	workerapi "drover/worker/api"
)

// Exec answers with who has asked.
func (h *fakeWorker) Exec(_ context.Context, _ string, req workerapi.ExecRequest) (io.ReadWriteCloser, error) {
	client, worker := net.Pipe()
	go func() {
		defer worker.Close()
		io.WriteString(worker, req.By)
	}()
	return client, nil
}

func TestTheActivityHasEachExecButNoArgument(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha := c.addHost("alpha")
		c.addHost("beta")
		c.run("redis", "alpha")
		c.waitFor("the record has the newest format", func() (has bool) {
			c.leader().node.Read(func(s *record.State) { has = s.Level() >= 4 })
			return has
		})
		bob, _, hangUp := c.hire("bob", pki.LevelOperator)
		defer hangUp()
		for _, req := range []workerapi.ExecRequest{
			{Command: []string{"redis-cli", "-a", "secret"}, Env: []string{"A=secret"}, By: "somebody else"},
			{Command: []string{"mysql -psecret"}},
			{Command: []string{"PASSWORD=secret", "psql"}},
			{Copy: &workerapi.Copy{Path: "/data", In: true}},
		} {
			stream := must(bob.Exec(t.Context(), "redis", req))(t)
			if by, _ := io.ReadAll(stream); !strings.Contains(string(by), "bob") {
				t.Errorf("the worker is told that %q asks", by)
			}
			stream.Close()
		}

		c.world.mu.Lock()
		alpha.copyFor = time.Hour
		c.world.mu.Unlock()
		c.reaches(c.migrate("redis", "beta", workerapi.MoveOptions{}).ID, migration.Copying)
		_, err := bob.Exec(t.Context(), "redis", workerapi.ExecRequest{Command: []string{"sh"}})
		wantKind(t, "an exec in a move", err, errs.Conflict)

		var got []string
		for _, e := range must(c.any().Overview(t.Context(), api.OverviewQuery{Audit: true, Rows: 100}))(t).Audit {
			if strings.Contains(e.By, "bob") {
				got = append(got, e.What+" "+e.On)
			}
		}
		want := []string{"workload-copy to redis:/data", "workload-exec PASSWORD in redis", "workload-exec mysql in redis", "workload-exec redis-cli in redis"}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Error(diff)
		}
	})
}
