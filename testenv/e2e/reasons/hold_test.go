package reasons

import (
	"slices"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
)

func TestASourceThatIsThawedInProbationIsStoppedAndReported(t *testing.T) {
	c := fixture.New(t, cluster.Options{Coordinators: []string{"ceres"}, Workers: []string{"alpha", "beta"}})
	c.Do(t, "run", "idle", "--host", "alpha", "--", "sleep", "1000")
	freezer := c.Workload(t, "idle").Status.Cgroup + "/cgroup.freeze"
	id := fixture.Decode[api.Migration](t, c, "migrate", "idle", "--to", "beta", "--probation", "8s", "--detach").ID
	c.AwaitMigration(t, id, "its release", func(m api.Migration) bool { return m.Phase == migration.Released })

	alpha := c.Member(t, "alpha").Host
	fixture.Sh(t, alpha, "echo 0 > "+freezer)
	fixture.AwaitSh(t, alpha, "the source is frozen again", "grep -qx 1 "+freezer)
	c.AwaitProblem(t, reason.HoldBroken, string(id))

	if a := c.Ask(t, "watch", string(id)); !a.Is(errs.Failed) || !strings.Contains(a.Complaint, "two copies may have run") {
		t.Errorf("the move's command ends with %v", a)
	}
	if a := c.Ask(t, "prove", string(id)); a.Code == 0 || !strings.Contains(a.Out, "was thawed on alpha") {
		t.Errorf("prove ends with %v", a)
	}
	problems := fixture.Problems(c.Health(t), reason.HoldBroken, string(id))
	if !slices.ContainsFunc(problems, func(p api.Problem) bool { return p.Severity == api.HealthError }) {
		t.Errorf("after the move, health has %v", problems)
	}
}
