package coordinator

import (
	"context"
	"encoding/base64"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/crypto/pki"
	"drover/internal/model/labels"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/transfer/link"
	workerapi "drover/worker/api"
)

// secretMark is in the environment of the workloads and in the command of the maintenance. It is also what the command
// of a fake host prints, and the name of people's files.
const secretMark = "secret"

// belowOperator has requests that succeed for every route that takes less than an operator. In a path, {id} is a
// migration that has ended, and {moving} one that has not.
var belowOperator = map[string][]struct{ path, body string }{
	"GET /v1/cluster":                    {{}},
	"POST /v1/overview":                  {{"", `{"rows":100,"audit":true}`}},
	"GET /v1/health":                     {{}},
	"GET /v1/explanation":                {{"/v1/explanation?name=redis", ""}, {"/v1/explanation?name=maintenance/m", ""}, {"/v1/explanation?name=alpha", ""}, {"/v1/explanation?name={id}", ""}},
	"GET /v1/networks":                   {{}},
	"GET /v1/hosts/{name}/passing":       {{"/v1/hosts/alpha/passing", ""}},
	"GET /v1/hosts/{name}/local/summary": {{"/v1/hosts/alpha/local/summary", ""}},
	"GET /v1/hosts":                      {{}},
	"GET /v1/workloads":                  {{}, {"/v1/workloads?spec-once", ""}},
	"GET /v1/workloads/{name}":           {{"/v1/workloads/redis", ""}, {"/v1/workloads/web", ""}},
	"GET /v1/points":                     {{}, {"/v1/points?workload=redis", ""}},
	"GET /v1/operations":                 {{}},
	"GET /v1/drills":                     {{}},
	"GET /v1/migrations":                 {{}},
	"GET /v1/migrations/{id}":            {{}, {"/v1/migrations/{moving}", ""}},
	"GET /v1/migrations/{id}/evidence":   {{}, {"/v1/migrations/{moving}/evidence", ""}},
	"GET /v1/migrations/{id}/situation":  {{"/v1/migrations/{moving}/situation", ""}},
	"GET /v1/migrations/{id}/events":     {{}},
	"GET /v1/migrations/{id}/verdict":    {{}},
	"GET /v1/plans":                      {{}},
	"GET /v1/plans/{name}":               {{"/v1/plans/later", ""}},
	"GET /v1/plans/{name}/events":        {{"/v1/plans/later/events", ""}},
	"GET /v1/maintenances":               {{}},
	"GET /v1/maintenances/{name}/events": {{"/v1/maintenances/m/events", ""}},
	"GET /v1/groups":                     {{}},
	"POST /v1/workloads/{name}/doctor":   {{"/v1/workloads/redis/doctor", `{"target":"beta"}`}},
	"POST /v1/workloads/{name}/continue": {{"/v1/workloads/redis/continue", `{}`}},
	"POST /v1/migrations":                {{"", `{"workload":"web","to":"gamma"}`}},
	"POST /v1/migrations/{id}/abort":     {{"/v1/migrations/{moving}/abort", `{}`}},
	"POST /v1/migrations/{id}/limit":     {{"/v1/migrations/{limited}/limit", `{"bytes_per_second":1000000}`}},
	"POST /v1/hosts/{name}/limit":        {{"/v1/hosts/alpha/limit", `{}`}},
	"POST /v1/hosts/{name}/cordon":       {{"/v1/hosts/alpha/cordon", `{}`}},
	"POST /v1/dry-runs":                  {{"", `{"workload":"redis","to":"gamma"}`}},
	"POST /v1/plans":                     {{"", `{"name":"new","cron":"0 3 * * 0","migrations":[{"workload":"redis","to":"beta"}]}`}},
	"POST /v1/plans/{name}/steer":        {{"/v1/plans/later/steer", `{"to":"paused"}`}},
	"POST /v1/returns":                   {{"", `{"hosts":["gamma"]}`}},
	"POST /v1/cluster/limit":             {{"", `{}`}},
	"POST /v1/stops/check":               {{"", `{"hosts":["alpha"]}`}},
	"POST /v1/unmanaged":                 {{"", `{"own":true}`}},
	"GET /v1/unmanaged/rules":            {{}},
	"POST /v1/mutes":                     {{"", `{"code":"host-silent"}`}},
	"POST /v1/drains":                    {{"", `{"host":"alpha","dry_run":true}`}, {"", `{"host":"alpha","cron":"0 3 * * 0"}`}},
	"POST /v1/heartbeat":                 {{"", `{"facts":{"name":"spare","address":"spare:7202"}}`}},
	"POST " + api.PulsePath:              {{"", `{"id":1,"facts":{"name":"spare","address":"spare:7202"},"workloads":[]}`}},
	"POST /v1/leases":                    {{"", `{"claims":[{"workload":"redis"}]}`}},
	"POST /v1/shutdown":                  {{"", `{"step":"over"}`}},
	"POST /v1/renew":                     {{"", `{"key":"{key}"}`}},
	"POST /v1/join":                      {{"", `{"token":"{token}","name":"new","role":"worker","address":"new:7202","key":"{key}","reads":99}`}},
}

// withSecrets fills the cluster with one of everything, and returns the names of its migrations.
func (c *cluster) withSecrets() (placeholders []string) {
	t, ctx := c.t, c.t.Context()
	c.addHost("alpha")
	c.addHost("beta")
	c.addHost("gamma")
	slow := c.addHost("slow")
	c.world.mu.Lock()
	slow.copyFor = time.Hour
	c.world.hosts["alpha"].local = []workerapi.LocalItem{localFile("/home/ann/"+secretMark, workerapi.Undecided, "1")}
	c.world.mu.Unlock()
	must(c.any().Maintain(ctx, api.MaintenanceSpec{
		Name: "m", Hosts: []string{"gamma"}, AtOnce: 1, Command: "login " + secretMark, Timeout: time.Minute,
	}, false))(t)
	c.maintained(isDone)
	for name, host := range map[string]string{"redis": "alpha", "web": "alpha", "moving": "slow", "limited": "slow"} {
		spec := workload.Spec{Name: name, Kind: workload.Run, Command: []string{name}, Env: []string{"PASSWORD=" + secretMark}}
		must(c.any().Run(ctx, api.RunRequest{Host: host, Spec: spec}))(t)
	}
	c.decide("alpha", api.DecisionChange{Stay: []string{"/home/bob/" + secretMark}})
	c.protect(everyMinute())
	must(c.drill(ofRedis(port("1"))))(t)
	must(c.any().Apply(ctx, api.PlanSpec{
		Name: "later", StartAt: time.Now().Add(time.Hour), Migrations: []api.PlanItem{{Workload: "redis", To: "beta"}},
	}))(t)
	ended := c.finish(c.migrate("web", "beta", workerapi.MoveOptions{SourceFinalState: migration.Stopped}).ID)
	placeholders = []string{"{id}", string(ended.ID)}
	for _, name := range []string{"moving", "limited"} {
		placeholders = append(placeholders, "{"+name+"}", string(c.migrate(name, "beta", workerapi.MoveOptions{}).ID))
	}
	return placeholders
}

func TestNoRouteBelowOperatorRevealsASecret(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		placeholders := c.withSecrets()
		pointsKey := c.leader().node.View().Workloads["redis"].PointsKey
		secrets := []string{secretMark, base64.StdEncoding.EncodeToString(pointsKey)}

		key, mover := c.keyed("dan")
		must(0, c.any().SetOperator(t.Context(), api.Operator{Name: "dan", Key: key, Role: pki.LevelMover}))(t)
		spare, _ := c.enter("spare", "worker", "spare:7202")
		must(0, c.any().Label(t.Context(), api.LabelRequest{Hosts: []string{"spare"}, Set: labels.Set{api.ShutdownLabel: "yes"}}))(t)
		token := must(c.any().NewToken(t.Context(), "worker", time.Hour))(t).Token
		pools := map[string]*link.Pool{
			"mover": mover, "worker": link.NewPool(spare, link.WithDial(c.net.From("spare"))),
			"join": link.NewPoolFor(link.AsJoiner(must(pki.ParseToken(token))(t)), link.WithDial(c.net.From("new"))),
		}
		fill := strings.NewReplacer(append(placeholders, "{token}", token, "{key}", pki.Format(spare.Signer.PublicKey()))...).Replace
		for _, pool := range pools {
			defer pool.Close()
		}

		for _, route := range api.Routes {
			if route.Need == api.NeedLogs || route.Need == api.NeedOperator || route.Need == api.NeedAdmin {
				continue
			}
			if len(belowOperator[route.Pattern]) == 0 {
				t.Errorf("%s is open below operator: add a request for it to belowOperator", route.Pattern)
			}
			method, path, _ := strings.Cut(route.Pattern, " ")
			for _, r := range belowOperator[route.Pattern] {
				if r.path == "" {
					r.path = path
				}
				for who, pool := range pools {
					if !route.Need.Admits(callers[who]) {
						continue
					}
					reply, err := rawReply(t.Context(), pool, method, fill(r.path), fill(r.body))
					if err != nil {
						t.Errorf("%s: %s %s shows nothing to search: %v", who, method, r.path, err)
					}
					for _, secret := range secrets {
						if strings.Contains(reply, secret) {
							t.Errorf("%s: %s %s reveals %q: %s", who, method, r.path, secret, reply)
						}
					}
				}
			}
		}
		for _, path := range []string{"/v1/workloads/redis", "/v1/maintenances"} {
			if reply := must(rawReply(t.Context(), c.pool, "GET", path, ""))(t); !strings.Contains(reply, secretMark) {
				t.Errorf("not even an admin finds the mark in %s: %s", path, reply)
			}
		}
	})
}

func TestLogsTakeARightThatAViewerCanBeGiven(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.withSecrets()
		drill := must(c.any().Drills(t.Context(), "redis"))(t)[0]
		drill.ID, drill.Results = "drill-said", slices.Clone(drill.Results)
		drill.Results[0].Probes = []workerapi.ProbeResult{{Probe: workerapi.Probe{Command: []string{"ask"}}, Said: secretMark}}
		must(0, c.leader().node.Record(t.Context(), record.DrillPut{Drill: drill}))(t)

		key, viewer := c.keyed("ann")
		defer viewer.Close()
		for _, granted := range []bool{false, true, false} {
			must(0, c.any().SetOperator(t.Context(), api.Operator{Name: "ann", Key: key, Role: pki.LevelViewer, Logs: granted}))(t)
			if _, err := rawReply(t.Context(), viewer, "POST", "/v1/workloads/redis/logs", "{}"); (err == nil) != granted {
				t.Errorf("with the right %t, logs: %v", granted, err)
			}
			if reply := must(rawReply(t.Context(), viewer, "GET", "/v1/drills", ""))(t); strings.Contains(reply, secretMark) != granted {
				t.Errorf("with the right %t, drills: %s", granted, reply)
			}
			for _, path := range []string{"/v1/health", "/v1/workloads/redis", "/v1/explanation?name=redis"} {
				if reply := must(rawReply(t.Context(), viewer, "GET", path, ""))(t); strings.Contains(reply, secretMark) {
					t.Errorf("%s: %s", path, reply)
				}
			}
		}
	})
}

// rawReply returns the bytes that c1 answers. Of a stream that does not end, it returns the first ten seconds.
func rawReply(ctx context.Context, pool *link.Pool, method, path, body string) (string, error) {
	ctx, cancel := context.WithTimeout(ctx, 10*time.Second)
	defer cancel()
	req, err := http.NewRequestWithContext(ctx, method, "http://drover"+path, strings.NewReader(body))
	if err != nil {
		return "", err
	}
	resp, err := pool.HTTP("c1:7201", pki.RoleCoordinator).Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	reply, _ := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK || len(reply) == 0 || strings.HasPrefix(string(reply), `{"error"`) {
		err = fmt.Errorf("%s: %s", resp.Status, reply)
	}
	return string(reply), err
}
