package web

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/testenv/viewstest"
	workerapi "drover/worker/api"
)

const origin = "http://127.0.0.1:7280"

func newServer(t *testing.T, c api.Coordinator, control bool) *Server {
	s, err := New(viewstest.Only(c), Options{Control: control, Moves: workerapi.MoveOptions{Policy: migration.Gentle}})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// ask hands the server a request as the page itself would make it, with other headers in pairs. No socket is involved.
func ask(s *Server, method, path string, headers ...string) (int, string) {
	if !strings.HasPrefix(path, "/") {
		path = s.Path() + path
	}
	r, w := httptest.NewRequest(method, origin+path, strings.NewReader("every=90s&off=node-0&reason=burnt")), httptest.NewRecorder()
	r.Header = http.Header{"Host": {r.Host}, "Origin": {origin}, "Content-Type": {"application/x-www-form-urlencoded"}}
	for i := 0; i < len(headers); i += 2 {
		r.Header.Set(headers[i], headers[i+1])
	}
	r.Host = r.Header.Get("Host")
	s.ServeHTTP(w, r)
	return w.Code, w.Body.String()
}

// textOf returns a page's words.
func textOf(page string) string {
	return regexp.MustCompile(`(<[^>]*>|\s)+`).ReplaceAllString(page, " ")
}

func TestOnlyTheOperatorsOwnRequestsAreAnswered(t *testing.T) {
	s := newServer(t, viewstest.New(4, ""), true)
	for want, requests := range map[int][][]string{
		http.StatusOK: {
			{"GET", "", "Origin", "", "Host", "localhost:9000"},
			{"GET", "", "Origin", "", "Host", "[::1]:7280"},
			{"GET", "", "Origin", "", "Sec-Fetch-Site", "cross-site", "Sec-Fetch-Dest", "document"},
			{"GET", "workloads?from=-1"}, {"GET", "migrations?from=99999999999999"}, {"GET", "host/node-1?from=100"},
		},
		http.StatusForbidden: {
			{"GET", "/"}, {"GET", "/assets/page.js"}, {"GET", s.Path()[:20]}, {"GET", newServer(t, nil, true).Path()},
			{"GET", "", "Origin", "", "Host", "localhost.example:7280"},
			{"GET", "", "Origin", "http://127.0.0.1:7281"},
			{"GET", "", "Origin", "", "Sec-Fetch-Site", "same-site", "Sec-Fetch-Dest", "iframe"},
			{"POST", "do/cordon/node-1", "Origin", ""}, {"POST", "do/cordon/node-1", "Origin", "null"},
		},
		http.StatusNotFound: {
			{"GET", "set/nobody"}, {"GET", "operation/nobody"},
			{"GET", "nothing"}, {"GET", "host/nobody"}, {"GET", "workload/nobody"}, {"GET", "assets/nothing"}, {"POST", "do/rm/web"},
		},
		http.StatusBadRequest: {{"POST", "do/cordon/a%2Fb"}},
	} {
		for _, r := range requests {
			code, body := ask(s, r[0], r[1], r[2:]...)
			if code != want || code == http.StatusForbidden && strings.Contains(body, s.secret) {
				t.Errorf("%q: got %d, want %d: %.200s", r, code, want, body)
			}
		}
	}
}

func TestNoPageHasMarkupOfUsersOrAnEnvironment(t *testing.T) {
	const text = "\"><em>\u202e\x1b"
	s := newServer(t, viewstest.New(4, text), true)
	if len(viewstest.Pages()) != len(routes) {
		t.Error("viewstest.Pages does not have one page of each kind")
	}
	for _, page := range append(viewstest.Pages(), "do/adopt/node-1", "do/maintain/hosts?host="+url.QueryEscape(text), "do/drain/node-1", "do/recover/host/node-0", "do/resume-maintenance/kernel", "do/restart/set/"+url.PathEscape(text),
		"do/migrate/postgres-10?to=node-3", "do/migrate/postgres-10?to="+url.QueryEscape(text), "hosts?q="+url.QueryEscape(text), "host/"+url.PathEscape(text)) {
		_, body := ask(s, "GET", page)
		for _, bad := range []string{"<em>", "\u202e", "\x1b", "PASSWORD", "ZgotmplZ", "template:"} {
			if strings.Contains(body, bad) {
				t.Errorf("/%s has %q: %.200s", page, bad, body)
			}
		}
	}
}

func TestEveryPageOfALargeFleetInTroubleWeighsLessThan150KB(t *testing.T) {
	f, why := viewstest.New(1000, ""), []reason.Reason{{Text: strings.Repeat("long ", 200)}}
	for i := range pageRows {
		f.All.Hosts[i].Reasons, f.All.Workloads[i].Reasons, f.All.Moves[i].Reasons = why, why, why
	}
	s := newServer(t, f, true)
	for _, page := range viewstest.Pages() {
		weight := 0
		for _, path := range []string{page, "assets/page.css", "assets/page.js", "assets/icon.svg"} {
			code, body := ask(s, "GET", path)
			if weight += len(body); code != http.StatusOK || weight > 150_000 {
				t.Errorf("/%s: status %d, %d bytes so far", path, code, weight)
			}
		}
	}
}

func TestWithoutALeaderNoListLooksEmpty(t *testing.T) {
	s := newServer(t, &viewstest.Fleet{}, false)
	if _, body := ask(s, "GET", "workloads"); !strings.Contains(body, "No coordinator leads") {
		t.Error(body)
	}
}

// wire notes the calls of an API client, and answers each with an empty object.
type wire struct{ calls string }

func (w *wire) RoundTrip(r *http.Request) (*http.Response, error) {
	if body, _ := io.ReadAll(cmp.Or[io.ReadCloser](r.Body, http.NoBody)); !strings.Contains(string(body), `"dry_run":true`) {
		w.calls += fmt.Sprintf("%s %s", r.URL.Path, body)
	}
	return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader("{}"))}, nil
}

// acting sends the calls that change something, and answers the others itself.
type acting struct {
	api.Calls
}

func (acting) Workload(context.Context, string) (api.Workload, error) {
	return api.Workload{Owner: "node-0", Status: workload.Status{State: workload.Silent}}, nil
}

func (acting) Doctor(ctx context.Context, name, to string) (api.DoctorReport, error) {
	return viewstest.New(4, "").Doctor(ctx, name, to)
}

func (acting) Workloads(context.Context) ([]api.Workload, error) { return nil, nil }

func (acting) Operation(context.Context, string) (api.Operation, error) { return api.Operation{}, nil }

func (acting) Maintenances(context.Context) ([]api.Maintenance, error) {
	return []api.Maintenance{{Spec: api.MaintenanceSpec{Name: "x"}}}, nil
}

func (acting) Prepare(context.Context, string, api.PrepareRequest, func(api.Preparation) error) error {
	return nil
}

func (acting) CheckRecover(context.Context, api.RecoverCheck) ([]api.RecoverForecast, error) {
	return []api.RecoverForecast{{To: "node-2"}}, nil
}

func (acting) Overview(ctx context.Context, q api.OverviewQuery) (api.Overview, error) {
	return viewstest.New(4, "").Overview(ctx, q)
}

func TestActionsNeedControlAndAConfirmation(t *testing.T) {
	calls := map[string]string{
		"cordon": `/v1/hosts/x/cordon {"on":true}`, "uncordon": `/v1/hosts/x/cordon {"on":false}`,
		"drain":              `/v1/drains {"host":"x","options":{"policy":"gentle"}}`,
		"return":             `/v1/returns {"hosts":["x"],"options":{"policy":"gentle"}}`,
		"migrate":            `/v1/migrations {"workload":"x","to":"anywhere","options":{"policy":"gentle"}}`,
		"pause-maintenance":  `/v1/maintenances/x/steer {"how":"pause"}`,
		"resume-maintenance": `/v1/maintenances/x/steer {"how":"resume"}`, "cancel-maintenance": `/v1/maintenances/x/steer {"how":"cancel"}`,
		"start": `/v1/operations {"verb":"start","target":"x"}`, "stop": `/v1/operations {"verb":"stop","target":"x"}`,
		"restart": `/v1/operations {"verb":"restart","target":"x"}`, "drill": `/v1/operations {"verb":"drill","target":"x"}`,
		"release": `/v1/operations {"verb":"release","target":"x"}`,
		"prepare": `/v1/operations {"verb":"prepare","target":"x"}`, "cancel-operation": `/v1/operations/x/cancel`,
		"protect": `/v1/operations {"verb":"protect","target":"x","protect":{"settings":{"every_ns":90000000000,"copies":1},"given":["every"]}}`,
		"recover": `/v1/operations {"verb":"recover","target":"x","recover":{"off":"node-0","reason":"burnt"}}`,
		"abort":   `/v1/migrations/x/abort {"reason":"aborted on the page"}`,
		"pause":   `/v1/plans/x/steer {"to":"paused"}`, "resume": `/v1/plans/x/steer {"to":"running"}`,
		"cancel": `/v1/plans/x/steer {"to":"cancelled"}`,
		"mute":   `/v1/mutes {"code":"x","for_ns":3600000000000}`, "unmute": `/v1/mutes {"code":"x","for_ns":0}`,
	}
	var w wire
	client := api.NewClient(&http.Client{Transport: &w})
	c := acting{client}
	reads, controls := newServer(t, c, false), newServer(t, c, true)
	for _, a := range actions {
		w.calls = ""
		path := "do/" + a.Name + "/x"
		refused, _ := ask(reads, "POST", path)
		if refused == http.StatusForbidden && (a.Name == "adopt" || a.Name == "maintain") {
			continue // orders_test.go has these
		}
		if asked, _ := ask(controls, "GET", path); refused != http.StatusForbidden || asked != http.StatusOK || w.calls != "" {
			t.Errorf("%s: %d without control, %d for the question, and calls %q", a.Name, refused, asked, w.calls)
		}
		if code, _ := ask(controls, "POST", path); code != http.StatusSeeOther || strings.TrimSpace(w.calls) != calls[a.Name] {
			t.Errorf("%s: %d after %s", a.Name, code, w.calls)
		}
	}
	reads = newServer(t, viewstest.New(4, ""), false)
	for _, page := range viewstest.Pages() {
		if _, body := ask(reads, "GET", page); strings.Contains(body, `"do/`) {
			t.Errorf("/%s offers an action without control", page)
		}
	}
}

func TestAMigrationUnderWayIsDrawnUpToNow(t *testing.T) {
	begin := time.Now()
	m := api.Migration{
		Phase:       migration.Copying,
		Transitions: []api.Transition{{Phase: migration.Admitted, Time: begin}, {Phase: migration.Copying, Time: begin.Add(time.Second)}},
		Progress:    workerapi.Progress{Round: 2, PagesSent: 110, Rounds: []workerapi.Round{{N: 1, PagesSent: 100}}},
	}
	phases := phaseBars(m, begin.Add(4*time.Second))
	if len(phases) != 8 || phases[1].X != "25.00%" || phases[1].Width != "75.00%" || phases[7].Phase != migration.Done {
		t.Errorf("phases %+v", phases)
	}
	if rounds := roundBars(m); len(rounds) != 2 || rounds[1].Width != "10.00%" {
		t.Errorf("rounds %+v", rounds)
	}
}

func TestTheListOfWorkloadsSaysHowTreesHaveEnded(t *testing.T) {
	_, page := ask(newServer(t, viewstest.New(4, "").WithCrashes(), false), "GET", "workloads")
	for _, want := range []string{`<span class="state bad">crashed</span>`, "crashed, signal SEGV", `<span class="state warn">restarting</span>`} {
		if strings.Count(page, want) == 0 {
			t.Errorf("the page lacks %s", want)
		}
	}
}

func TestPagesSayWhatAnOperatorLooksFor(t *testing.T) {
	s := newServer(t, viewstest.New(4, "").WithCrashes(), true)
	for path, wants := range map[string][]string{
		"activity":                         {"billing-13 crashed (signal SEGV), and runs again", "ada made plan", "ada moved set shop"},
		"activity?from=100":                {"host node-2 booted", "search-24 went down with its host"},
		"workload/postgres-10":             {"CPU 37 %", "libssl.so.3", "Off-site point 9 min old", "Move Stop Protect Drill points-late", "checkpoint 4"},
		"workloads":                        {"3 crashed, signal SEGV", "shop set of 3"},
		"set/shop":                         {"nginx-17 unit nginx.service running certbot.timer", "Warnings at the last move", "points-late", "Log of redis-16"},
		"":                                 {"host-silent node-0 has sent no heartbeat for 4 min drover explain host/node-0 Recover", "Restart set shop", "Recover host node-0"},
		"host/node-0":                      {"Cordon Recover", "Memory free – Load – Disk free –", "postgres-0 silent node-0 0 – –"},
		"operation/op-1":                   {"postgres-0 is recovered on node-2", "with nginx-2 of its set", "/var/lib/db is set aside", "see drover show redis-6", "failed Recover"},
		"operation/op-2":                   {"running Cancel", "stopping nginx-17"},
		"drills":                           {"No probe checked its answers", "21 s 840 ms – node-2"},
		"plan/drain-node-1":                {"shop set of"},
		"host/node-1":                      {"Adopt", "nginx.service 80, 443", "Only here 3 items", "Decided to stay nothing"},
		"migration/m-1":                    {"dump on node-2 71 ms", "release 37 ms"},
		"points":                           {"3 h ago 9 min old"},
		"logs/postgres-10":                 {"LOG checkpoint 199 complete"},
		"unmanaged/node-1":                 {"nginx.service 80, 443 702 needs adopting first"},
		"networks":                         {"inner 10.88.0.0/16", "do not route them node-3"},
		"do/migrate/postgres-10":           {"warning users", "Passed checks: 1", "Move postgres-10 to node-2"},
		"do/migrate/postgres-10?to=node-3": {"no-go no-go disk", "continues on the target. Go back"},
	} {
		_, body := ask(s, "GET", path)
		text := textOf(body)
		if old := regexp.MustCompile(`(?i) (workload|migration|blackout|tree)s?[ .,]`).FindString(text); old != "" {
			t.Errorf("/%s says %q", path, old)
		}
		for _, want := range wants {
			if !strings.Contains(text, want) {
				t.Errorf("/%s lacks %q: %.1500s", path, want, text)
			}
		}
	}
}

func TestAMaintenanceStandsForItsOwnPlans(t *testing.T) {
	d := newDesk(t, "")
	d.All.Plans = append(d.All.Plans, api.PlanRow{Name: "kernel-drain-7", Kind: api.KindPlan, Items: 2}, api.PlanRow{Name: "kernel-drain-9", Kind: api.KindPlan})
	d.open("plans")
	d.says("kernel", "not: kernel-drain")
	d.open("maintenance/kernel")
	d.says("kernel-drain-7", "not: kernel-drain-9")
}

func TestAFleetWithoutServicesPointsToTheUnmanagedOnes(t *testing.T) {
	d := newDesk(t, "")
	d.All.Workloads, d.All.Totals.Workloads = nil, nil
	for _, path := range []string{"", "workloads"} {
		if d.open(path); !strings.Contains(d.page, `href="host/node-1#unmanaged"`) {
			t.Errorf("/%s: %s", path, textOf(d.page))
		}
	}
}

// mutedHost is a fleet whose hosts never send a log.
type mutedHost struct{ *viewstest.Fleet }

func (mutedHost) Logs(ctx context.Context, _ string, _ workerapi.LogOptions, _ io.Writer) error {
	<-ctx.Done()
	return ctx.Err()
}

func TestALogThatDoesNotComeIsExplained(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, page := ask(newServer(t, mutedHost{viewstest.New(4, "")}, false), "GET", "logs/postgres-10")
		if !strings.Contains(page, "the host of postgres-10 has not sent its log") {
			t.Error(textOf(page))
		}
	})
}

// mixedSet is a fleet in which m-1 and m-2 are the moves of a set. The second is cold, and has the longer pause.
type mixedSet struct{ *viewstest.Fleet }

func (f mixedSet) Migration(ctx context.Context, id migration.ID) (api.Migration, error) {
	m, err := f.Fleet.Migration(ctx, id)
	m.With, m.Reasons = []migration.ID{"m-2"}, []reason.Reason{{Text: "it was paused for 196ms"}}
	m.Pause.Target = append(m.Pause.Target, workerapi.PauseStep{Name: workerapi.OtherMembers, Took: 20 * time.Millisecond})
	if id == "m-2" {
		m.Workload, m.Options.Mode, m.Downtime.Measured = "redis-11", migration.Cold, 900*time.Millisecond
		m.Reasons[0].Text = "it was paused for 900ms"
	}
	return m, err
}

func TestTheMoveOfASetHasOnePause(t *testing.T) {
	d := newDesk(t, "")
	d.server = newServer(t, mixedSet{d.Fleet}, false)
	d.open("migration/m-1")
	d.says("paused for 900ms", "Pause 900 ms", "not: paused for 196ms", "with a restart: redis-11", "waiting for the rest of its set 20 ms")
}

func TestARecoveryIsOfferedOnlyForWhatIsDown(t *testing.T) {
	p := &page{Control: true}
	p.Totals.Protected = 1
	for code, want := range map[string]int{reason.HostSilent: 1, reason.WorkloadLost: 1, reason.HostCordoned: 0} {
		problem := api.Problem{Subject: api.Subject{Kind: api.KindWorkload, Name: "db"}, Severity: api.HealthError, Reason: reason.Reason{Code: code}}
		if got := p.Remedy(problem); len(got) != want {
			t.Errorf("%s has the buttons %v", code, got)
		}
	}
}
