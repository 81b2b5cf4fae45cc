package coordinator

import (
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// hire lists a person with a role. The cluster has one coordinator. setRole changes the role; "" removes the person.
func (c *cluster) hire(name, role string) (as api.Coordinator, setRole func(string), hangUp func()) {
	c.t.Helper()
	key, way, hangUp := c.person(name)
	setRole = func(role string) {
		must(0, c.any().SetOperator(c.t.Context(), api.Operator{Name: name, Key: key, Role: role}))(c.t)
	}
	setRole(role)
	return way("c1"), setRole, hangUp
}

func TestAMoverCannotGoBackToACopyOrDeclareAHostOff(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		c.addHost("beta")
		c.run("redis", "alpha")
		mover, _, hangUp := c.hire("dan", pki.LevelMover)
		defer hangUp()
		c.finish(c.migrate("redis", "beta", workerapi.MoveOptions{SourceFinalState: migration.Stopped}).ID)
		must(mover.Continue(t.Context(), "redis", api.ContinueOptions{}))(t)
		c.cut("beta", true)
		c.waitFor("beta is silent", func() bool { return c.leader().lead.Load().fleet.Silent("beta", time.Now()) })
		for _, o := range []api.ContinueOptions{{Host: "alpha", Force: true}, {Host: "alpha", Force: true, Off: "beta"}} {
			_, err := mover.Continue(t.Context(), "redis", o)
			wantKind(t, "a mover's --force", err, errs.Forbidden)
		}
		c.cut("beta", false)
	})
}

func TestSteeringAPlanTakesTheRoleThatMakesIt(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, _ := c.protected()
		mover, _, hangUp := c.hire("dan", pki.LevelMover)
		defer hangUp()
		operator, _, hangUp := c.hire("bob", pki.LevelOperator)
		defer hangUp()
		must(c.any().ScheduleDrill(t.Context(), "weekly", "0 3 * * 0", ofRedis()))(t)
		c.world.mu.Lock()
		alpha.copyFor = time.Hour
		c.world.mu.Unlock()
		must(c.any().Maintain(t.Context(), reboots("alpha"), false))(t)
		drain := c.maintained(func(m api.Maintenance) bool { return m.Plan != "" }).Plan

		for _, to := range []api.PlanState{api.PlanPaused, api.PlanRunning, api.PlanCancelled} {
			_, err := mover.SteerPlan(t.Context(), "weekly", to)
			wantKind(t, "a mover steers a drill", err, errs.Forbidden)
			_, err = operator.SteerPlan(t.Context(), drain, to)
			wantKind(t, "an operator steers a maintenance's drain", err, errs.Forbidden)
		}
		_, err := operator.Cordon(t.Context(), "alpha", false)
		wantKind(t, "an operator uncordons the host that a maintenance drains", err, errs.Forbidden)
		must(operator.SteerPlan(t.Context(), "weekly", api.PlanCancelled))(t)
		must(c.any().SteerPlan(t.Context(), drain, api.PlanCancelled))(t)
		c.maintained(func(m api.Maintenance) bool { return !m.Ended.IsZero() })
		must(mover.Cordon(t.Context(), "alpha", false))(t)
	})
}

func TestAScheduledDrillEndsWithTheRoleOfItsAuthor(t *testing.T) {
	for role, underWay := range map[string]bool{"": false, pki.LevelMover: true} {
		inBubble(t, 1, func(t *testing.T, c *cluster) {
			_, beta := c.protected()
			drills := func() fakeDrills { c.world.mu.Lock(); defer c.world.mu.Unlock(); return beta.drills }
			bob, setRole, hangUp := c.hire("bob", pki.LevelAdmin)
			defer hangUp()
			must(bob.ScheduleDrill(t.Context(), "often", eachMinute, ofRedis(workerapi.Probe{Command: []string{"id"}})))(t)
			setRole(pki.LevelOperator) // that is still enough
			c.waitFor("it drills", func() bool { return drills().now == 1 })
			if !underWay {
				c.waitFor("the drill is over", func() bool { return drills().now == 0 })
			}
			setRole(role)
			c.waitFor("the plan ends", func() bool { return c.leader().node.View().Plans["often"].State == api.PlanFailed })
			if d := drills(); len(d.asked) != 1 || underWay != (d.ended == 1) {
				t.Errorf("as %q: %d drills, of which %d were interrupted", role, len(d.asked), d.ended)
			}
			if p := must(c.any().Plan(t.Context(), "often"))(t); !strings.Contains(p.Items[0].Reason, "bob") {
				t.Errorf("the plan does not say why: %+v", p.Items)
			}
			must(c.any().ScheduleDrill(t.Context(), "often", eachMinute, ofRedis()))(t)
		})
	}
}

func TestAMaintenanceOfAFormerAdminWaitsForAnother(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		c.addHost("beta")
		c.run("redis", "alpha")
		eve, setRole, hangUp := c.hire("eve", pki.LevelAdmin)
		defer hangUp()
		must(eve.Maintain(t.Context(), reboots("alpha"), false))(t)
		setRole(pki.LevelOperator)
		c.maintained(func(m api.Maintenance) bool { return m.State == api.PlanPaused })
		time.Sleep(time.Minute) //nolint:forbidigo // in a bubble's time
		m := must(c.any().Maintenances(t.Context()))(t)[0]
		if m.Hosts[0].Order != "" || !strings.Contains(reason.Find(m.Reasons, reason.PlanPaused).Text, "eve") {
			t.Errorf("paused, it is %+v", m)
		}
		must(c.any().SteerMaintenance(t.Context(), "m", api.SteerResume))(t)
		if m := c.maintained(isDone); !strings.Contains(m.By, "ada") {
			t.Errorf("it was finished on behalf of %s", m.By)
		}
	})
}
