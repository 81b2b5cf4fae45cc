package coordinator

import (
	"io"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/coordinator/members"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/transfer/link"
	workerapi "drover/worker/api"
)

func TestTheRolePodsHasOnlyItsRoutesAndChannelAtEveryCoordinator(t *testing.T) {
	// The role's other routes refuse too, because the requests below name no pod.
	answers := map[string]int{
		"GET /v1/cluster": http.StatusOK, "GET /v1/hosts": http.StatusOK, "GET /v1/workloads": http.StatusOK,
		"GET /v1/migrations/{id}": http.StatusNotFound, "GET /v1/migrations/{id}/events": http.StatusOK, // a stream has its error inside
	}
	patterns := []string{"GET " + members.SelfPath, "POST " + members.GreetingPath, "POST " + members.KeyPath, "POST " + members.ReplacedPath, "POST " + RelayPath}
	for _, route := range api.Routes {
		patterns = append(patterns, route.Pattern)
	}
	inBubble(t, 3, func(t *testing.T, c *cluster) {
		key, pool := c.keyed("kube")
		defer pool.Close()
		must(0, c.any().SetOperator(t.Context(), api.Operator{Name: "kube", Key: key, Role: pki.LevelPods}))(t)
		for name := range c.coordinators {
			web := pool.HTTP(name+":7201", pki.RoleCoordinator)
			c.waitFor(name+" names the leader", func() bool {
				status, err := api.NewClient(web).Cluster(t.Context())
				return err == nil && status.Leader != "" && len(status.Coordinators) == 3
			})
			for _, pattern := range patterns {
				method, path, _ := strings.Cut(pattern, " ")
				resp, err := web.Do(must(http.NewRequestWithContext(t.Context(), method, "http://drover"+filled(path), strings.NewReader("{}")))(t))
				if err != nil {
					t.Fatal(err)
				}
				body := must(io.ReadAll(resp.Body))(t)
				resp.Body.Close()
				if want, open := answers[pattern]; open && resp.StatusCode != want || !open && resp.StatusCode != http.StatusForbidden {
					t.Errorf("%s at %s: %d %s", pattern, name, resp.StatusCode, body)
				}
			}
			for _, channel := range []string{link.ChannelRaft, link.ChannelPages, link.ChannelFiles, link.ChannelPoints, "session"} {
				if conn, err := pool.Open(t.Context(), name+":7201", pki.RoleCoordinator, channel); err == nil {
					conn.Close()
					t.Errorf("%s opens %s", name, channel)
				}
			}
		}
	})
}

// podContainer returns the request with which drover-kube adopts a container on alpha.
func podContainer(name string) api.RunRequest {
	return api.RunRequest{Host: "alpha", Labels: map[string]string{"kubernetes/source": "alpha"}, Spec: workload.Spec{
		Name: "pod-22222222-2222-0-" + name, Kind: workload.Adopt, FindVolumes: true, ResetConnections: true,
		Find: workload.Find{Container: "kube:11111111-1111-1111-1111-111111111111." + name},
		Pod: &workload.Pod{
			Next: "22222222-2222-2222-2222-222222222222", NextIPs: []netip.Addr{netip.MustParseAddr("10.244.2.5")},
			Copies: []workload.PodCopy{{Volume: "data", From: "pv1", To: "pv2"}}, Probes: workload.Probes{Commands: [][]string{{"pg_isready"}}},
		},
	}}
}

func TestTheRolePodsAdoptsOnlyPlainContainersOfPods(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withHosts("alpha", "beta")
		kube, _, hangUp := c.hire("kube", pki.LevelPods)
		defer hangUp()
		for what, change := range map[string]func(*workload.Spec){
			"a command":    func(s *workload.Spec) { s.Kind, s.Command = workload.Run, []string{"true"} },
			"a volume":     func(s *workload.Spec) { s.Volumes = make([]workload.Volume, 1) },
			"a job":        func(s *workload.Spec) { s.Jobs = []string{"backup.timer"} },
			"a fallback":   func(s *workload.Spec) { s.Fallback = workload.MoveCold },
			"a unit":       func(s *workload.Spec) { s.Find.Unit = "redis.service" },
			"docker's":     func(s *workload.Spec) { s.Find.Container, s.Pod = "docker:web", nil },
			"another name": func(s *workload.Spec) { s.Name = "web" },
		} {
			req := podContainer("db")
			change(&req.Spec)
			_, err := kube.Run(t.Context(), req)
			wantKind(t, what, err, errs.Forbidden)
			_, err = kube.Examine(t.Context(), api.ExamineRequest{Spec: req.Spec, Host: "alpha"})
			wantKind(t, "examine "+what, err, errs.Forbidden)
		}
		req := podContainer("db")
		req.Labels[api.SetLabel] = "shop"
		_, err := kube.Run(t.Context(), req)
		wantKind(t, "a set's label", err, errs.Forbidden)
		req = podContainer("db")
		req.Spec.Kind = workload.Run
		if _, err = kube.Run(t.Context(), req); err == nil {
			t.Error("the kind run is taken")
		}
	})
}

func TestTheRolePodsMovesPodsAndNothingElse(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withHosts("alpha", "beta")
		as, _, hangUp := c.hire("kube", pki.LevelPods)
		defer hangUp()
		kube, ctx := as, t.Context()
		pod := must(kube.Run(ctx, podContainer("db")))(t)
		denied := func(_ any, err error) {
			t.Helper()
			wantKind(t, "the call", err, errs.Forbidden)
		}
		for _, other := range []string{"redis", podContainer("namesake").Spec.Name} {
			c.run(other, "beta")
			id := c.finish(c.migrate(other, "alpha", workerapi.MoveOptions{}).ID).ID
			denied(kube.Workload(ctx, other))
			denied(kube.Release(ctx, other))
			denied(kube.Migrations(ctx, other))
			denied(kube.Migration(ctx, id))
			denied(nil, kube.WatchMigration(ctx, id, func(api.Migration) error { return nil }))
			denied(kube.Examine(ctx, api.ExamineRequest{Spec: pod.Spec, Workload: other}))
			denied(kube.Migrate(ctx, api.MigrateRequest{Workload: other, To: "beta"}))
			denied(kube.Migrate(ctx, api.MigrateRequest{Workload: pod.Name, To: "beta", Set: &api.SetRequest{With: []string{other}}}))
		}
		denied(kube.Run(ctx, podContainer("namesake")))
		denied(kube.Exec(ctx, pod.Name, workerapi.ExecRequest{}))
		denied(kube.Migrate(ctx, api.MigrateRequest{Workload: pod.Name, To: "beta", Plan: "drain"}))
		denied(kube.Migrate(ctx, api.MigrateRequest{Workload: pod.Name, To: "beta", Options: workerapi.MoveOptions{SourceFinalState: migration.Stopped}}))
		if all := must(kube.Workloads(ctx))(t); len(all) != 1 || all[0].Spec.Pod == nil {
			t.Errorf("it sees %+v", all)
		}

		m := must(kube.Migrate(ctx, api.MigrateRequest{Workload: pod.Name, To: "beta", Set: &api.SetRequest{With: []string{pod.Name}}}))(t)
		must(0, kube.WatchMigration(ctx, m.ID, func(api.Migration) error { return nil }))(t)
		must(c.any().Stop(ctx, pod.Name, 0, 0))(t)
		must(c.any().Remove(ctx, pod.Name, api.RemoveOptions{}))(t)
		_, err := kube.Release(ctx, pod.Name)
		wantKind(t, "a container that is forgotten", err, errs.NotFound)
		if all := must(kube.Migrations(ctx, pod.Name))(t); !slices.ContainsFunc(all, func(m api.Migration) bool { return m.Phase == migration.Done }) {
			t.Errorf("a container that is forgotten has the migrations %+v", all)
		}
	})
}
