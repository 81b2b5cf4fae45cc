package web

import (
	"context"
	"fmt"
	"html"
	"maps"
	"net/http"
	"net/http/httptest"
	"net/url"
	"regexp"
	"slices"
	"strings"
	"testing"
	"testing/synctest"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	"drover/internal/protocol"
	"drover/testenv/viewstest"
	workerapi "drover/worker/api"
)

// desk is a person at the page of a made-up fleet, which notes the calls that would change something.
type desk struct {
	*viewstest.Fleet
	t      *testing.T
	server *Server

	done      []any
	refusal   error         // of these calls
	hold      chan struct{} // they wait for it, unless it is nil
	outage    error         // of the overview
	workloads []api.Workload
	unmanaged []api.Unmanaged

	page string // the one that is open
}

func newDesk(t *testing.T, text string) *desk {
	d := &desk{Fleet: viewstest.New(4, text), t: t}
	d.workloads, _ = d.Fleet.Workloads(t.Context())
	d.server = newServer(t, d, true)
	return d
}

func (d *desk) note(ctx context.Context, call any) error {
	if d.hold != nil {
		<-d.hold
	}
	if d.refusal != nil || ctx.Err() != nil {
		return errs.New(errs.Conflict, "refused: %v", d.refusal)
	}
	d.done = append(d.done, call)
	return nil
}

func (d *desk) Overview(ctx context.Context, q api.OverviewQuery) (api.Overview, error) {
	o, _ := d.Fleet.Overview(ctx, q)
	return o, d.outage
}

func (d *desk) Workloads(context.Context) ([]api.Workload, error) {
	return slices.Clone(d.workloads), nil
}

func (d *desk) Workload(ctx context.Context, name string) (api.Workload, error) {
	if i := slices.IndexFunc(d.workloads, func(w api.Workload) bool { return w.Name == name }); i >= 0 {
		return d.workloads[i], nil
	}
	return d.Fleet.Workload(ctx, name)
}

// Submit answers with the operation that has failed.
func (d *desk) Submit(ctx context.Context, req api.OperationRequest) (api.Operation, error) {
	return api.Operation{ID: "op-1"}, d.note(ctx, req)
}

func (d *desk) Operation(ctx context.Context, id string) (api.Operation, error) {
	if strings.HasSuffix(d.All.Caller, ":viewer") {
		return api.Operation{}, errs.New(errs.Forbidden, "it takes the role operator")
	}
	return d.Fleet.Operation(ctx, id)
}

func (d *desk) StartWorkload(ctx context.Context, name string) (api.Workload, error) {
	return api.Workload{Name: name, Owner: "node-1", Status: workload.Status{State: workload.Running}}, d.note(ctx, name)
}

func (d *desk) Migrate(ctx context.Context, req api.MigrateRequest) (api.Migration, error) {
	return api.Migration{ID: "m-1"}, d.note(ctx, req.To+" "+string(req.Options.Mode)+req.Options.Clients)
}

// Examine lets one member restart if the others may move live.
func (d *desk) Examine(_ context.Context, req api.ExamineRequest) (api.DoctorReport, error) {
	r := api.DoctorReport{Target: req.Target, Verdict: workerapi.Go, Cold: req.Mode == migration.Cold}
	if req.Mode == migration.Auto {
		r.Restarts = []string{"redis-16"}
	}
	if req.Target == "node-0" {
		r.Verdict, r.Findings = workerapi.NoGo, []workerapi.Finding{{Verdict: workerapi.NoGo, Strands: true}}
	}
	return r, nil
}

func (d *desk) Drain(ctx context.Context, req api.DrainRequest) (api.DrainReport, error) {
	report, err := d.Fleet.Drain(ctx, req)
	report.Unmanaged = d.unmanaged
	if !req.DryRun {
		err = d.note(ctx, req)
	}
	return report, err
}

func (d *desk) Prepare(_ context.Context, host string, _ api.PrepareRequest, send func(api.Preparation) error) error {
	left := []workerapi.Missing{{Name: "<em>", ByHand: "add it"}}
	return send(api.Preparation{Host: host, Missing: left, Left: left})
}

func (d *desk) Maintain(ctx context.Context, spec api.MaintenanceSpec, dryRun bool) (api.Maintenance, error) {
	if !dryRun {
		return api.Maintenance{}, d.note(ctx, fmt.Sprint(spec.Name, spec.Hosts, spec.Command, spec.NoReboot, spec.Split))
	}
	return d.Fleet.Maintain(ctx, spec, dryRun)
}

func (d *desk) SteerMaintenance(ctx context.Context, _ string, how api.Steering) (api.Maintenance, error) {
	return api.Maintenance{}, d.note(ctx, how)
}

func (d *desk) open(path string) {
	_, d.page = ask(d.server, "GET", path)
	d.checkPage()
}

func (d *desk) checkPage() {
	if strings.Contains(d.page, "<em>") || strings.Contains(d.page, "template:") {
		d.t.Errorf("a broken page: %s", d.page)
	}
}

func (d *desk) post(ctx context.Context, path string, form url.Values) *httptest.ResponseRecorder {
	r := httptest.NewRequestWithContext(ctx, http.MethodPost, origin+d.server.Path()+strings.TrimPrefix(path, d.server.Path()), strings.NewReader(form.Encode()))
	r.Header = http.Header{"Origin": {origin}, "Content-Type": {"application/x-www-form-urlencoded"}}
	w := httptest.NewRecorder()
	d.server.ServeHTTP(w, r)
	return w
}

func attribute(tag, name string) string {
	if m := regexp.MustCompile(`\s` + name + `="([^"]*)"`).FindStringSubmatch(tag); m != nil {
		return html.UnescapeString(m[1])
	}
	return ""
}

// fields returns what a browser would send of the open page's form.
func (d *desk) fields() url.Values {
	form := url.Values{}
	for _, tag := range regexp.MustCompile(`<input[^>]*>`).FindAllString(d.page, -1) {
		kind, value := attribute(tag, "type"), attribute(tag, "value")
		if kind == "checkbox" && value == "" {
			value = "on"
		}
		if kind != "checkbox" && kind != "radio" || strings.Contains(tag, " checked") {
			form.Add(attribute(tag, "name"), value)
		}
	}
	return form
}

// press changes fields of the open page's form, and presses the button that begins with a label.
func (d *desk) press(label string, changes url.Values) {
	d.t.Helper()
	pressed := regexp.MustCompile(`(<button[^>]*>)` + regexp.QuoteMeta(label)).FindStringSubmatch(d.page)
	if pressed == nil {
		d.t.Fatalf("no button %q: %s", label, textOf(d.page))
	}
	form := d.fields()
	maps.Copy(form, changes)
	if name := attribute(pressed[1], "name"); name != "" {
		form.Add(name, attribute(pressed[1], "value"))
	}
	w := d.post(d.t.Context(), attribute(regexp.MustCompile(`<form[^>]*post[^>]*>`).FindString(d.page), "action"), form)
	d.page = w.Body.String()
	if w.Code == http.StatusSeeOther {
		d.open(w.Header().Get("Location"))
	}
	d.checkPage()
}

func (d *desk) says(wants ...string) {
	d.t.Helper()
	for _, want := range wants {
		unwanted, isUnwanted := strings.CutPrefix(want, "not: ")
		if strings.Contains(textOf(d.page), unwanted) == isUnwanted {
			d.t.Errorf("want %q: %s", want, textOf(d.page))
		}
	}
}

func (d *desk) hasDone(want ...any) {
	d.t.Helper()
	if fmt.Sprintf("%+v", d.done) != fmt.Sprintf("%+v", want) {
		d.t.Errorf("did\n%+v, not\n%+v\n%s", d.done, want, textOf(d.page))
	}
	d.done = nil
}

func TestEveryFormKeepsItsFieldsAfterAnError(t *testing.T) {
	for _, c := range []struct {
		path, check, confirm string
		fields               url.Values
		isOperation          bool
	}{
		{"do/adopt/node-1", "", "Adopt the", url.Values{"address-nginx": {"10.0.0.5"}, "service": {`"exim4.service"=exim4`}}, true},
		{"do/protect/set/shop", "", "Protect the", url.Values{"every": {"7m"}, "tcp": {"81"}, "http": {"81/up"}, "command": {`test "<em>"`}}, true},
		{"do/recover/host/node-0", "", "Recover the", url.Values{"off": {"node-0"}, "reason": {"burnt"}, "files-only": {"on"}}, true},
		{"do/migrate/postgres-10", "Check", "Move postgres", url.Values{"to": {"node-3"}, "mode": {"cold"}}, false},
		{"do/drain/node-1", "Check", "Drain node-1", url.Values{"split": {"on"}, "fallback": {"on"}, "leave-clients": {"on"}}, false},
		{"do/resume-maintenance/kernel", "", "Resume", url.Values{"how": {"skip"}}, false},
		{"do/maintain/hosts", "Show the plan", "Start the", url.Values{"host": {"node-2"}, "by": {"3"}, "command": {"true"}, "split": {"on"}}, false},
	} {
		t.Run(c.path, func(t *testing.T) {
			d := newDesk(t, "")
			send := func() {
				d.open(c.path)
				if c.check != "" {
					d.press(c.check, c.fields)
				}
			}
			areKept := func(after string) {
				for name, want := range c.fields {
					if got := d.fields()[name]; !slices.Equal(got, want) {
						t.Errorf("after %s, %s is %q: %s", after, name, got, textOf(d.page))
					}
				}
			}
			send()
			d.refusal = errs.New(errs.Conflict, "not now")
			d.press(c.confirm, c.fields)
			d.says("not now")
			areKept("a refusal")

			send()
			d.refusal, d.outage = nil, errs.New(errs.Unavailable, "nobody answers")
			d.press(c.confirm, c.fields)
			d.outage = nil
			d.press("Back to the form", nil)
			areKept("an outage")
			d.hasDone()

			if c.isOperation {
				d.press(c.confirm, nil)
				d.press("Back to the form", nil)
				areKept("a failed operation")
			}
		})
	}
}

func TestOnlyWhatWasShownAndChosenIsAdopted(t *testing.T) {
	d := newDesk(t, "")
	d.open("do/adopt/node-1")
	set := d.fields().Get("service")
	for _, bad := range [][]string{nil, {set, "gone"}} {
		d.press("Adopt the", url.Values{"service": bad})
		d.hasDone()
	}
	d.press("Adopt the", url.Values{"service": {set}, "address-nginx": {"10.0.0.5/24"}})
	adopted := ""
	for _, s := range d.done[0].(api.OperationRequest).Adopt.Services {
		adopted += s.Spec.Name + "@" + s.Spec.Address + " in " + s.Labels[api.SetLabel] + "; "
	}
	if adopted != "nginx@10.0.0.5/24 in wiki; mariadb@ in wiki; " {
		t.Errorf("adopted %q", adopted)
	}
}

func TestEachActionOnASetIsOneOperation(t *testing.T) {
	d := newDesk(t, "")
	for _, verb := range []api.Verb{api.VerbStart, api.VerbStop, api.VerbRestart, api.VerbDrill} {
		d.open("do/" + string(verb) + "/set/shop")
		d.says("the set shop?", "nginx-17, postgres-15, redis-16")
		d.press(strings.ToUpper(string(verb[:1])), nil)
		d.hasDone(api.OperationRequest{Verb: verb, Target: "set/shop"})
	}
	d.open("do/stop/nginx-17")
	d.says("Stop nginx-17?", "not: the set")
}

func TestProtectChangesOnlyWhatItsFormHas(t *testing.T) {
	d := newDesk(t, "")
	d.open("do/protect/postgres-10")
	d.says("protected already")
	d.press("Protect", url.Values{"every": {"90s"}, "command": {"redis-cli ping"}})
	settings := api.Protection{Every: 90e9, Copies: 1, Probing: api.Probing{Probes: []workerapi.Probe{{Command: []string{"redis-cli", "ping"}}}}}
	d.hasDone(api.OperationRequest{Verb: api.VerbProtect, Target: "postgres-10", Protect: api.ProtectRequest{Settings: settings, Given: []string{"every"}}})
}

func TestAnActionOutlastsItsRequestAndADoubleClick(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDesk(t, "")
		d.hold = make(chan struct{})
		ctx, leave := context.WithCancel(t.Context())
		go d.post(ctx, "do/restart/set/shop", nil)
		synctest.Wait()
		leave()
		go d.post(t.Context(), "do/restart/set/shop", nil)
		synctest.Wait()
		close(d.hold)
		synctest.Wait()
		d.hasDone(api.OperationRequest{Verb: api.VerbRestart, Target: "set/shop"})
	})
}

func TestThePageRunsOperationsForALeaderOfTheLastRelease(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newDesk(t, "")
		d.All.Cluster.Coordinators[0].Reads = protocol.Previous
		result := d.post(t.Context(), "do/start/redis-11", nil).Header().Get("Location")
		synctest.Wait()
		d.open(result)
		d.says("Start redis-11 done", "redis-11 is running on node-1")
		d.hasDone("redis-11")
	})
}

func TestARecoveryAsksWhetherASilentHostIsOffWhateverItsServicesSay(t *testing.T) {
	for _, state := range []workload.State{workload.Silent, workload.Lost} {
		d := newDesk(t, "")
		for i := range d.workloads[:3] {
			d.workloads[i].Status.State, d.workloads[i].Labels = state, map[string]string{api.SetLabel: "wiki"}
		}
		d.open("do/recover/nginx-2?off=node-0")
		d.says("Recover the set wiki?", "nginx-2 It would run on node-2", "postgres-0 It would", "not recovered: redis-1", "node-0 does not answer")
		d.press("Recover the", url.Values{"reason": {"burnt"}})
		d.says("the host that does not answer is node-0")
		d.press("Recover the", url.Values{"off": {"node-0"}})
		word := api.RecoverOptions{Off: "node-0", Reason: "burnt"}
		d.hasDone(api.OperationRequest{Verb: api.VerbRecover, Target: "nginx-2", Recover: word})

		d.open("do/recover/host/node-0")
		d.press("Recover the", url.Values{"off": {"node-0"}, "reason": {"burnt"}})
		d.hasDone(api.OperationRequest{Verb: api.VerbRecover, Workloads: strings.Fields("billing-8 nginx-2 postgres-0 redis-6 search-4"), Recover: word})
	}
}

func TestAMemberIsRecoveredAloneWhileItsSetRuns(t *testing.T) {
	d := newDesk(t, "")
	d.workloads[16].Status.State = workload.Lost
	d.open("do/recover/redis-16")
	d.says("Recover redis-16?", "not: nginx-17", "not: does not answer")
	d.open("do/recover/host/node-2")
	d.says("No protected service is down", "not: Recover the services of node-2 Check")
}

func TestAMoveIsTheOneThatItsFieldsSay(t *testing.T) {
	d := newDesk(t, "")
	d.open("do/migrate/postgres-10")
	d.press("Move postgres-10 to node-2", url.Values{"to": {"node-3"}, "mode": {"cold"}})
	d.hasDone()
	d.says("Nothing was done yet", "connections are lost")
	d.press("Move postgres-10 to node-3, cold", url.Values{"mode": {"live"}})
	d.hasDone()
	d.says("no-go", "not: Move postgres-10 to")
	d.press("Check", url.Values{"mode": {"cold"}})
	d.press("Move postgres-10 to node-3, cold", nil)
	d.hasDone("node-3 cold")

	d.open("do/migrate/postgres-10")
	d.press("Move postgres-10 to node-2", nil)
	d.hasDone("node-2 ")

	d.open("do/migrate/nginx-17?to=node-2&mode=auto")
	d.says("these start anew, and lose their memory and connections: redis-16")
	d.press("Move the set shop to node-2, and restart redis-16", nil)
	d.hasDone("node-2 auto")

	d.open("do/migrate/postgres-10?to=node-0&mode=cold")
	d.says("although clients use", "not: Move postgres-10 to")
	d.press("Check", url.Values{"leave-clients": {"on"}})
	d.press("Move postgres-10 to node-0, cold", nil)
	d.hasDone("node-0 cold" + workerapi.LeaveClients)
}

func TestADrainShowsItsObstaclesAndTheWaysPastThem(t *testing.T) {
	why := strings.Repeat("long ", 60) + "story"
	d := newDesk(t, why)
	d.open("do/drain/node-1")
	d.says(why, "drover doctor billing-13", "2 services would stay", "other hosts. Go back")
	d.press("Check", url.Values{"split": {"on"}})
	d.press("Drain node-1, without 1 service", url.Values{"leave-clients": {"on"}})
	d.hasDone()
	d.press("Drain node-1", nil)
	d.hasDone(api.DrainRequest{Host: "node-1", Split: true, Options: workerapi.MoveOptions{Policy: migration.Gentle, Clients: workerapi.LeaveClients}})

	d.unmanaged = []api.Unmanaged{{Host: "node-1", Refuses: true}}
	d.open("do/drain/node-1")
	d.press("Check", url.Values{"split": {"on"}})
	d.says("with the host. Adopt", "other hosts. Go back")
}

func TestAMaintenanceStartsOnlyAsItWasPlanned(t *testing.T) {
	const path, command = "do/maintain/hosts", `echo "<em>" && true`
	d := newDesk(t, "")
	form := url.Values{"host": {"node-1", "node-2"}, "by": {"1"}, "command": {command}, "no-reboot": {"on"}}
	d.post(t.Context(), path, form)
	d.open(path + "?step=plan&" + form.Encode())
	if d.fields().Get("command") != "" {
		t.Error("a link has proposed a command")
	}
	d.press("Show the plan", form)
	d.says("set of 3")
	d.press("Change", nil)
	d.press("Show the plan", url.Values{"split": {"on"}})
	d.hasDone()
	d.press("Start the maintenance", nil)
	d.hasDone("maint-1[node-1 node-2]" + command + "true true")
}

func TestAFailedMaintenanceHasWaysOn(t *testing.T) {
	d := newDesk(t, "")
	d.open("maintenance/kernel")
	d.says("Resume Cancel Plan anew", "apt-get -y upgrade")
	for _, how := range []string{"again", "skip"} {
		d.open("do/resume-maintenance/kernel")
		d.says("Run the command again on node-3", "Skip node-3", "not: Go on with")
		d.press("Resume", url.Values{"how": {how}})
		d.hasDone(how)
	}
	d.open("do/maintain/hosts?like=kernel")
	if form := d.fields(); form.Get("command") != "apt-get -y upgrade" || !slices.Equal(form["host"], []string{"node-3"}) {
		t.Errorf("a new plan begins with %v", form)
	}
}

func TestAKeyIsOfferedOnlyWhatItsRoleAllows(t *testing.T) {
	d := newDesk(t, "")
	d.All.Caller = "operator:vera:viewer"
	for _, path := range viewstest.Pages() {
		if d.open(path); strings.Contains(d.page, `"do/`) || strings.Contains(d.page, `role="alert"`) && !strings.HasPrefix(path, "operation/") {
			t.Errorf("/%s: %s", path, textOf(d.page))
		}
	}
	d.open("operation/op-1")
	d.says("Recover host node-0 failed", "for the role operator")
	d.open("do/stop/postgres-10")
	d.says("vera may not do this: it takes the role operator")
	d.All.Caller = "operator:mo:mover"
	d.open("workload/postgres-10")
	d.says("Move", "not: Stop")
}

func TestReturnIsOfferedWhileServicesAreAway(t *testing.T) {
	d := newDesk(t, "")
	d.open("host/node-2")
	d.says("not: Return")
	d.All.Hosts[2].Away = 4
	d.open("host/node-2")
	d.says("Return", "4 drained away")
	d.open("do/return/node-2")
	d.says("search-24 waiting")
}

func TestAHostThatStillLacksSomethingIsNotCalledPrepared(t *testing.T) {
	d := newDesk(t, "")
	d.open("do/prepare/node-1")
	d.says("By hand: add it")
	left := []workerapi.Missing{{Name: "libssl"}}
	op := api.Operation{Reports: []api.Report{{Preparation: &api.Preparation{Missing: slices.Repeat(left, 2), Left: left}}}}
	if missing := describeOperation(op).Prepared.Missing; len(missing) != 1 {
		t.Errorf("it lacks %v", missing)
	}
}
