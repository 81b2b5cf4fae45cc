package coordinator

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/members"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/protocol"
	"drover/transfer/link"
	workerapi "drover/worker/api"
)

// refusedSoon fails the test unless ask is refused within a second, and ever after.
func (c *cluster) refusedSoon(what string, ask func() error) {
	c.t.Helper()
	time.Sleep(time.Second) //nolint:forbidigo // a bubble's time
	for range 3 {
		if err := ask(); errs.KindOf(err) != errs.Forbidden && errs.KindOf(err) != errs.Unavailable {
			c.t.Errorf("%s: %v", what, err)
		}
	}
}

func TestWhoIsRemovedIsOutAtEveryCoordinator(t *testing.T) {
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		id, _ := c.enter("beta", "worker", "beta:7202")
		host := link.NewPool(id, link.WithDial(c.net.From("beta")))
		defer host.Close()
		for _, change := range []struct {
			what string
			to   func(key string) api.Operator
		}{
			{"was removed", func(string) api.Operator { return api.Operator{Name: "eve"} }},
			{"has another role", func(key string) api.Operator { return api.Operator{Name: "eve", Key: key, Role: "viewer"} }},
			{"has another key", func(string) api.Operator {
				return api.Operator{Name: "eve", Key: pki.Format(must(pki.NewKey())(t).PublicKey()), Role: "admin"}
			}},
		} {
			key, way, hangUp := c.person("eve")
			if err := c.any().SetOperator(t.Context(), api.Operator{Name: "eve", Key: key, Role: "admin"}); err != nil {
				t.Fatal(err)
			}
			for name := range c.coordinators { // each has an open connection of hers
				c.waitFor(name+" knows her", func() bool { _, err := way(name).NewToken(t.Context(), "worker", time.Hour); return err == nil })
			}
			if err := c.any().SetOperator(t.Context(), change.to(key)); err != nil {
				t.Fatal(err)
			}
			for name := range c.coordinators {
				c.refusedSoon("an admin who "+change.what+", at "+name, func() error {
					_, err := way(name).NewToken(t.Context(), "coordinator", time.Hour)
					return err
				})
			}
			hangUp()
		}
		at := func(name string) api.Coordinator { return api.NewClient(host.HTTP(name+":7201", "coordinator")) }
		for name := range c.coordinators {
			c.waitFor(name+" knows the host", func() bool { _, err := at(name).Hosts(t.Context()); return err == nil })
		}
		if _, err := c.any().RemoveHost(t.Context(), "beta", api.RemoveHostOptions{Force: true}); err != nil {
			t.Fatal(err)
		}
		for name := range c.coordinators {
			c.refusedSoon("a host that was removed, at "+name, func() error { _, err := at(name).Workloads(t.Context()); return err })
		}
	})
}

func TestTheCertificatesOfAHostAreWorthNothingOnceItHasJoinedAnew(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		stolen, _ := c.enter("beta", "worker", "beta:7202")
		if _, err := c.any().RemoveHost(t.Context(), "beta", api.RemoveHostOptions{Force: true}); err != nil {
			t.Fatal(err)
		}
		c.enter("beta", "worker", "beta:7202")
		pool := link.NewPool(stolen, link.WithDial(c.net.From("elsewhere")))
		defer pool.Close()
		_, err := api.NewClient(pool.HTTP("c1:7201", "coordinator")).
			Heartbeat(t.Context(), api.Heartbeat{Facts: workerapi.HostFacts{Name: "beta", Address: "elsewhere:7202"}})
		wantKind(t, "a heartbeat with the earlier certificates", err, errs.Forbidden)
	})
}

func TestAUsedTokenLetsNobodyInAgain(t *testing.T) {
	for role, remove := range map[string]func(*cluster) error{
		"worker": func(c *cluster) error {
			_, err := c.any().RemoveHost(c.t.Context(), "new", api.RemoveHostOptions{Force: true})
			return err
		},
		"coordinator": func(c *cluster) error { _, err := c.any().RemoveCoordinator(c.t.Context(), "new"); return err },
	} {
		inBubble(t, 1, func(t *testing.T, c *cluster) {
			key := pki.Format(must(pki.NewKey())(t).PublicKey())
			token := func() pki.Token {
				return must(pki.ParseToken(must(c.any().NewToken(t.Context(), role, 100*time.Hour))(t).Token))(t)
			}
			join := func(by pki.Token) error {
				pool := link.NewPoolFor(link.AsJoiner(by), link.WithDial(c.net.From("new")))
				defer pool.Close()
				_, err := api.NewClient(pool.HTTP("c1:7201", "coordinator")).
					Join(t.Context(), api.JoinRequest{Token: by.Secret, Name: "new", Role: role, Address: "new:7201", Key: key, Reads: protocol.Current})
				return err
			}
			first := token()
			for range 2 { // the answer may have been lost
				if err := join(first); err != nil {
					t.Fatalf("a new %s: %v", role, err)
				}
			}
			if err := remove(c); err != nil {
				t.Fatal(err)
			}
			wantKind(t, "a "+role+" that was removed", join(first), errs.Forbidden)
			if err := join(token()); err != nil {
				t.Errorf("with a new token: %v", err)
			}
			wantKind(t, "a "+role+" with the token before the last", join(first), errs.Forbidden)
			time.Sleep(2 * members.RepeatWithin) //nolint:forbidigo // a bubble's time
			wantKind(t, "a "+role+" that joined long ago", join(first), errs.Forbidden)
		})
	}
}

func TestAWorkloadsEnvironmentIsForOperatorsOnly(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		spec := workload.Spec{Name: "web", Kind: workload.Run, Command: []string{"web"}, Env: []string{"PASSWORD=hunter2"}}
		must(c.any().Run(t.Context(), api.RunRequest{Host: "alpha", Spec: spec}))(t)
		time.Sleep(2 * time.Second) //nolint:forbidigo // a bubble's time: the host has spoken of it
		sees := func(who string, way api.Coordinator, want bool) {
			one, all := must(way.Workload(t.Context(), "web"))(t), must(way.Workloads(t.Context()))(t)
			for _, w := range append(all, one) {
				if in := strings.Contains(fmt.Sprint(w), "hunter2"); in != want {
					t.Errorf("%s sees the environment: %v, in %+v", who, in, w)
				}
			}
		}
		for level, may := range map[string]bool{"viewer": false, "operator": true, "admin": true} {
			key, way, hangUp := c.person(level)
			if err := c.any().SetOperator(t.Context(), api.Operator{Name: level, Key: key, Role: level}); err != nil {
				t.Fatal(err)
			}
			sees(level, way("c1"), may)
			hangUp()
		}
		id, _ := c.enter("beta", "worker", "beta:7202")
		pool := link.NewPool(id, link.WithDial(c.net.From("beta")))
		defer pool.Close()
		sees("another host", api.NewClient(pool.HTTP("c1:7201", "coordinator")), false)
	})
}

func TestASourceDoesNotChooseWhatItsTargetMounts(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		alpha, beta := c.addHost("alpha"), c.addHost("beta")
		c.run("redis", "alpha")
		c.world.mu.Lock()
		spec := &alpha.trees["redis"].spec
		spec.Volumes = []workload.Volume{{Host: "/etc", Inside: "/data"}}
		c.world.mu.Unlock()
		_, err := c.any().Migrate(t.Context(), api.MigrateRequest{Workload: "redis", To: "beta"})
		wantKind(t, "with a volume that the record lacks", err, errs.Conflict)
		c.change(func() { spec.Volumes, spec.Rootfs = nil, "/etc" })
		id := c.migrate("redis", "beta", workerapi.MoveOptions{}).ID
		c.finish(id)
		c.world.mu.Lock()
		defer c.world.mu.Unlock()
		if asked := beta.sessions[id].req; asked.Spec.Rootfs+asked.Inventory.Spec.Rootfs != "" {
			t.Errorf("the target was asked for %q and %q", asked.Spec.Rootfs, asked.Inventory.Spec.Rootfs)
		}
	})
}
