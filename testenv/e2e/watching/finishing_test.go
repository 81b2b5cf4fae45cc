package watching

import (
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// person uses the page of a cluster that has the service job, and the set shop of db and web.
type person struct {
	*browser
	t   *testing.T
	c   *fixture.Cluster
	url string
}

func TestThePageFinishesWhatItStarts(t *testing.T) {
	t.Parallel()
	bed := hosttest.Bed(t)
	p := person{browser: newBrowser(t, deskHost(t, bed)), t: t, c: newCluster(t, bed)}
	for _, name := range []string{"db", "web"} {
		p.c.Do(t, "run", name, "--host", "alpha", "--", "sleep", "infinity")
		p.c.Do(t, "label", "service", name, "drover/set=shop")
	}
	p.url = must(p.c.Page(t.Context(), listen(t, p.host), "--control"))(t)

	p.movesAsTheFieldsSay()
	p.goesOnAfterAFailedMaintenance()
	p.returnsServices()
	p.protectsAndDrills()
	p.leavesDuringARecovery()
	p.recoversAHostAtTheSecondTry()
	p.readsTheActivity()
}

// ask opens a page, and follows its button to an action's question.
func (p person) ask(page, action string) {
	p.t.Helper()
	p.open(p.url + page)
	p.click("a.button[href^='do/" + action + "/']")
}

// fill replaces the text of a field, as typing would.
func (p person) fill(field, text string) {
	p.t.Helper()
	p.await("(field => (field.focus(), field.select(), true))(document.forms[0][%q])", field)
	p.do("Input.insertText", object{"text": text}, nil)
	p.hasField(field, text)
}

func (p person) hasField(field, text string) {
	p.t.Helper()
	p.await("document.forms[0][%q].value == %q", field, text)
}

func (p person) tick(selector string) {
	p.t.Helper()
	p.await("(box => (box.checked || box.click(), box.checked))(document.querySelector(%q))", selector)
}

// ends waits until what the page is about has ended, which must be in that state.
func (p person) ends(state string) {
	p.t.Helper()
	p.awaitText("header .state", "done|failed|cancelled|rolled back")
	if p.eval("document.querySelector('header .state').innerText") != state {
		p.t.Fatalf("it is not %s: %s", state, p.eval("document.querySelector('main').innerText"))
	}
}

func (p person) runOn(host string, names ...string) {
	p.t.Helper()
	for _, name := range names {
		p.c.AwaitWorkload(p.t, name, name+" runs on "+host, func(w api.Workload) bool { return w.Owner == host && w.Status.State == workload.Running })
	}
}

func (p person) movesAsTheFieldsSay() {
	started := startOf(p.t, p.c, "job")
	p.ask("workload/job", "migrate")
	p.awaitText(".primary", "^Move job to beta$")
	p.fill("to", "beta")
	p.tick("[value=cold]")
	p.awaitText(".primary", "Check the changes")
	p.click(".primary")
	p.awaitText("main", "Nothing was done yet.*Move job to beta, cold")
	p.screenshot("finish-move")
	p.click(".primary")
	p.ends("done")
	p.c.AwaitWorkload(p.t, "job", "job has begun anew on beta", func(w api.Workload) bool { return w.Owner == "beta" && w.Status.Started.After(started) })
}

func (p person) goesOnAfterAFailedMaintenance() {
	const command = "test -e /root/fixed || exit 3; touch /root/patched"
	p.ask("hosts", "maintain")
	p.fill("command", command)
	p.fill("window", "some day")
	p.tick("[name=no-reboot]")
	p.click(".primary")
	p.awaitText("[role=alert]", "some")
	p.hasField("command", command)
	p.eval("document.forms[0].window.value = ''")
	p.click(".primary")
	p.click(".primary")
	p.ends("failed")
	p.awaitText("main", "exit 3; touch.*exited with 3 on alpha")
	p.screenshot("finish-maintenance")

	resume := func(how string) {
		p.click("[href^='do/resume-maintenance/']")
		p.tick("[value=" + how + "]")
		p.screenshot("finish-resume")
		p.click(".primary")
	}
	fixture.Sh(p.t, p.c.Alpha.Host, "touch /root/fixed")
	resume("again")
	p.awaitText("#h-beta", "failed")
	p.ends("failed")
	fixture.Sh(p.t, p.c.Alpha.Host, "test -e /root/patched")
	resume("skip")
	p.awaitText("#h-beta", "skipped")
	p.ends("done")
}

func (p person) returnsServices() {
	p.ask("host/beta", "uncordon")
	p.click(".primary")
	p.click("[href='do/return/beta']")
	p.awaitText("#items", "job.*alpha.*beta")
	p.screenshot("finish-return")
	p.click(".primary")
	p.ends("done")
	p.runOn("beta", "job")
	p.runOn("alpha", "db", "web")
}

func (p person) protectsAndDrills() {
	p.ask("set/shop", "protect")
	p.fill("every", "soon")
	p.click(".primary")
	p.awaitText("[role=alert]", "soon")
	p.hasField("every", "soon")
	p.fill("every", "5s")
	p.screenshot("finish-protect")
	p.click(".primary")
	p.ends("done")

	p.ask("set/shop", "drill")
	p.click(".primary")
	p.ends("done")
	const answered = "#drills tbody td:nth-child(5)"
	p.awaitText("#drills", "No probe checked its answers")
	p.awaitText(answered, "^–$")
	p.screenshot("finish-drill")

	p.ask("workload/job", "protect")
	p.fill("every", "5s")
	p.fill("command", "true")
	p.click(".primary")
	p.ends("done")
	p.ask("workload/job", "drill")
	p.click(".primary")
	p.ends("done")
	p.awaitText(answered, `\d m?s`)
}

// holdRestores makes CRIU on a host wait at its start, until release is called.
func (p person) holdRestores(on *cluster.Member) (release func()) {
	fixture.Sh(p.t, on.Host, `mkfifo /run/gate && sed -i '1a test ! -p /run/gate || read _ </run/gate' /usr/local/sbin/criu`)
	return func() { fixture.Sh(p.t, on.Host, "exec 3<>/run/gate; rm /run/gate") }
}

// confirmOff answers the question of a recovery.
func (p person) confirmOff(host string) {
	p.t.Helper()
	p.awaitText("main", host+" does not answer")
	p.fill("off", host)
	p.fill("reason", "its power is off")
	p.screenshot("finish-recover-" + host)
	p.click(".primary")
}

func (p person) leavesDuringARecovery() {
	fixture.Check(p.t, p.c.Alpha.Kill(p.t.Context()))
	p.c.AwaitSilent(p.t, "alpha")
	release := p.holdRestores(p.c.Beta)
	p.ask("set/shop", "recover")
	p.awaitText("main", "Recover the set shop.*db.*would run on beta.*web.*would run on beta")
	p.confirmOff("alpha")
	p.c.AwaitState(p.t, "db", workload.Starting)
	p.click("nav [href='./']")
	p.awaitText("#operations", "Recover set shop.*running")
	p.screenshot("finish-overview")
	operation := p.eval("document.querySelector('#operations tbody a').href").(string)
	p.open("about:blank")
	release()
	p.runOn("beta", "db", "web")
	p.open(operation)
	p.ends("done")
	p.awaitText("#results", "is recovered on beta")
}

func (p person) recoversAHostAtTheSecondTry() {
	all := []string{"db", "job", "web"}
	fixture.Check(p.t, p.c.Alpha.PowerOn(p.t.Context()))
	back := time.Now()
	for _, name := range all {
		p.c.AwaitWorkload(p.t, name, name+" has a new point", func(w api.Workload) bool { return w.Newest != nil && w.Newest.Time.After(back) })
	}
	fixture.Check(p.t, p.c.Beta.Kill(p.t.Context()))
	p.c.AwaitSilent(p.t, "beta")
	release := p.holdRestores(p.c.Alpha)
	p.ask("", "recover")
	p.confirmOff("beta")
	for _, name := range all {
		p.c.AwaitState(p.t, name, workload.Starting)
	}
	p.click("[href^='do/cancel-operation/']")
	p.click(".primary")
	p.ends("cancelled")
	p.awaitText("#results", "cancelled before it was done")
	p.screenshot("finish-cancelled")
	release()
	for _, name := range all {
		p.c.AwaitState(p.t, name, workload.Lost)
	}
	p.click("header form button")
	p.hasField("reason", "its power is off")

	p.ask("host/beta", "recover")
	p.confirmOff("beta")
	p.ends("done")
	p.screenshot("finish-recovered")
	p.runOn("alpha", all...)
}

func (p person) readsTheActivity() {
	p.open(p.url + "activity")
	p.screenshot("finish-activity")
	p.awaitText("main", `admin recovered host beta.*began to recover host beta \(cancelled by admin\).*`+
		`admin recovered set shop.*drilled set shop.*protected set shop.*admin uncordoned beta.*`+
		`resumed maintenance \S+ without the hosts.*has failed.*to run its command again.*has failed.*moved job from alpha to beta`)
	p.awaitText("main", "host beta fell silent")
	p.awaitText("main", "host alpha answered again.*host alpha fell silent")
	p.press("/", "S", "h", "o", "p")
	p.await("!/job/.test(document.querySelector('main').innerText) && /recovered set shop/.test(document.querySelector('main').innerText)")
}
