package year

import (
	"cmp"
	"flag"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"time"

	drover "drover/client"
	"drover/coordinator/api"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/testenv/host/hosttest"
	"drover/testenv/year/script"
)

var patience = flag.Duration("patience", hosttest.Patience, "how long a cluster may take to settle")

// obstacle is why a cluster has not settled. It breaks its rule if it stays.
type obstacle struct {
	rule int
	what string
}

func hindered(rule int, format string, args ...any) *obstacle {
	return &obstacle{rule, fmt.Sprintf(format, args...)}
}

// settling is the time after a round. The operator undoes what they have asked for, and otherwise only follows advice.
type settling struct {
	*world
	began     time.Time
	workloads map[string]api.Workload
	typed     map[string]time.Time // when each command or advice was last tried
	followed  map[string]int       // how often each advice was
}

// settle returns when all rules hold, or one is broken.
func (w *world) settle() {
	w.trace.note("--- settling")
	s := &settling{world: w, began: time.Now(), typed: map[string]time.Time{}, followed: map[string]int{}}
	var last obstacle
	var since time.Time
	settled := w.within(*patience, func() bool {
		o := s.attempt()
		if o == nil {
			return true
		}
		if *o != last {
			last, since = *o, time.Now()
			w.trace.note("not yet: %s", o.what)
		}
		if o.rule != 5 && time.Since(since) > *patience/4 { // health has been ok all that time
			w.broke(o.rule, "%s", o.what)
		}
		return false
	})
	if !settled {
		w.broke(last.rule, "after %s: %s", *patience, last.what)
		return
	}
	s.editUnits()
	s.updateProject()
	w.bucket.Heal()
	w.intents.Clear()
	w.failedRestores.Clear()
	w.record.settled = time.Now()
	w.removeScratch()
	w.measure()
}

func (s *settling) attempt() *obstacle {
	if s.workloads = s.look(); s.workloads == nil {
		return hindered(5, "the cluster does not answer")
	}
	if o := s.oneHostAnswers(); o != nil { // before the operator removes the copies that are left
		return o
	}
	if o := cmp.Or(s.undo(), s.endPlans(), s.followAdvice(), s.endOperations()); o != nil {
		return o
	}
	for _, check := range []func() *obstacle{
		s.allAnswer, s.noneFrozen, s.noneArmed, s.scriptsSucceed, s.nothingLost, s.allAreMembers, s.updatesHold, s.portLeadsRight,
		s.strangerStaysOut, s.jobsAndEditsFollow, s.offsiteReads, s.pointsRestore, s.memoryIsKept, s.projectIsWhole,
	} {
		if o := check(); o != nil {
			return o
		}
	}
	return nil
}

// due reports whether something was not tried within the last seconds, and counts it as tried.
func (s *settling) due(what string) bool {
	if time.Since(s.typed[what]) < 3*time.Second {
		return false
	}
	s.typed[what] = time.Now()
	return true
}

// try types a command, unless it has just done so.
func (s *settling) try(args ...string) bool {
	return s.due(strings.Join(args, " ")) && s.doAndObey(attention, args...).ok()
}

// undo ends the states that the operator has asked for.
func (s *settling) undo() (o *obstacle) {
	for _, name := range append([]string{"plan"}, script.Workers...) {
		if !s.intents.has(limited, name) {
			continue
		}
		args := []string{"host", "limit", name, "none"}
		if name == "plan" {
			args = []string{"plan", "limit", "none"}
		}
		if s.try(args...) {
			s.intents.drop(limited, name)
		}
	}
	for _, d := range definitions {
		o = cmp.Or(s.undoOf(d), o)
	}
	return o
}

func (s *settling) undoOf(d definition) *obstacle {
	w, exists := s.workloads[d.name]
	asked := func(what intent) bool { return s.intents.has(what, d.name) }
	switch state := w.Status.State; {
	case !exists && !asked(removed):
		return hindered(5, "%s is gone, and nobody has removed it", d.name)
	case !exists:
		if s.due("create " + d.name) {
			s.create(d, s.homeOf(d), false)
		}
		return hindered(5, "%s is removed", d.name)
	case asked(letGo) && strings.Contains(reason.Find(w.Reasons, reason.WorkloadLost).Text, "knows nothing of"):
		s.try("rm", d.name, "--force") // as health advises: its host has heard of the removal, and this record has not
		return hindered(5, "%s is half removed", d.name)
	case w.Migration != "":
		s.try("limit", d.name, "none")
		s.decide(w)
		return hindered(5, "%s is moving: %v", d.name, w.Reasons)
	case state == workload.Exited && (asked(ended) || s.intents.has(ended, d.keeper)):
		s.try("start", d.name)
		return hindered(5, "%s is stopped", d.name)
	case state == workload.Stopped && asked(paused):
		s.try("continue", d.name)
		return hindered(5, "%s is paused", d.name)
	case w.Protection == nil && d.protection != "":
		if !asked(unprotected) && !s.intents.has(forgotten, "record") {
			return hindered(5, "%s has lost its protection", d.name)
		}
		if s.due("protect " + d.name) {
			s.protect(d)
		}
		return hindered(5, "%s is not protected", d.name)
	case (d.name == "web" || d.name == "store") && w.Labels[api.SetLabel] == "":
		if s.due("label") {
			s.labelSet()
		}
		return hindered(5, "%s is in no set", d.name)
	case asked(damaged) && w.Protection != nil: // a host reads its points once a day, and that day has passed
		if a := s.do("points", "verify", d.name); a.readAllPoints() {
			s.intents.drop(damaged, d.name)
			s.intents.add(verified, d.name)
		}
		return hindered(5, "the points of %s are not verified", d.name)
	}
	if w.Offsite != nil && s.intents.has(archived, "unlisted") { // and it reads the bucket once a month
		if a := s.do("points", "verify", d.name, "--offsite"); a.readAllPoints() {
			s.intents.drop(archived, "unlisted")
		}
		return hindered(5, "the off-site points of %s are not verified", d.name)
	}
	for _, r := range w.Reasons {
		if r.Code == reason.CopyLeft {
			s.follow(r.Command)
			return hindered(5, "%s", r.Text)
		}
	}
	return nil
}

// decide resolves a move that waits for a person. It takes the last choice, which keeps the target's writes if any does.
func (s *settling) decide(w api.Workload) {
	var now api.Situation
	waits := slices.ContainsFunc(w.Reasons, func(r reason.Reason) bool { return r.Code == reason.WaitsForDecision })
	if waits && s.ask(&now, "resolve", string(w.Migration)) && len(now.Choices) > 0 {
		c := now.Choices[len(now.Choices)-1]
		s.try("resolve", string(w.Migration), "--"+string(c.Decision), "--vouch", c.Host, "--reason", "looked at its files")
	}
}

// skippable matches an advice whose second offer lets a maintenance go on without a host.
var skippable = regexp.MustCompile(`drover maintenance resume ([\w-]+).*with --skip`)

func (s *settling) follow(advice string) {
	if !s.due(advice) {
		return
	}
	s.followed[advice]++
	switch resume := skippable.FindStringSubmatch(advice); {
	case s.followed[advice] <= 2:
		s.obey(advice, "")
	case resume != nil:
		s.do("maintenance", "resume", resume[1], "--skip")
	case strings.Contains(advice, "drover mute "+reason.OlderDamaged):
		s.do("mute", reason.OlderDamaged, "24h")
	default: // it has not helped, and its error may say why
		s.obeyBy(s.doAndObey, advice, "")
	}
}

// livesWith reports whether a problem is muted on health's own advice, and is about points that the world has damaged.
func (s *settling) livesWith(c api.Check, text string) bool {
	return c.Muted != nil && c.Code == reason.OlderDamaged && slices.ContainsFunc(script.Workloads, func(name string) bool {
		return s.ever.has(damaged, name) && strings.Contains(text, " of "+name+" on ")
	})
}

// endPlans resumes what is paused, cancels what is scheduled, and waits for the rest.
func (s *settling) endPlans() (o *obstacle) {
	var plans []api.Plan
	var maintenances []api.Maintenance
	if !read(s.world, &plans, (*drover.Client).Plans) || !read(s.world, &maintenances, (*drover.Client).Maintenances) {
		return hindered(5, "the cluster does not list its plans")
	}
	for _, p := range plans {
		switch p.State {
		case api.PlanDone, api.PlanFailed, api.PlanCancelled:
			continue
		case api.PlanPaused:
			s.try("plan", "resume", p.Spec.Name)
		case api.PlanScheduled:
			s.try("plan", "cancel", p.Spec.Name)
		}
		o = hindered(5, "plan %s is %s: %v %v", p.Spec.Name, p.State, p.Reasons, p.Items)
	}
	draining := o != nil
	var held []string
	for _, m := range maintenances {
		if m.State == api.PlanPaused {
			s.try("maintenance", "resume", m.Spec.Name)
		}
		if m.Ended.IsZero() && m.State != api.PlanFailed {
			held = append(held, m.Spec.Hosts...)
			o = hindered(5, "maintenance %s is %s: %v", m.Spec.Name, m.State, m.Reasons)
		}
	}
	if draining && time.Since(s.began) < attention/2 {
		return o
	}
	return cmp.Or(o, s.uncordon(held))
}

func (s *settling) uncordon(except []string) (o *obstacle) {
	var hosts []api.Host
	if !read(s.world, &hosts, (*drover.Client).Hosts) {
		return hindered(5, "the cluster does not list its hosts")
	}
	for _, h := range hosts {
		if h.Cordoned && !slices.Contains(except, h.Name) {
			s.try("uncordon", h.Name)
			o = hindered(5, "%s is cordoned", h.Name)
		}
	}
	return o
}

// isNews reports whether a warning has no cure, and goes with time.
func (s *settling) isNews(code string) bool {
	return code == reason.WorkloadRestarted || code == reason.PointsEvicted && s.ever.has(filled, "disks")
}

// followAdvice does what health says.
func (s *settling) followAdvice() (o *obstacle) {
	var health api.Health
	if !read(s.world, &health, (*drover.Client).Health) || health.Status == "" || health.Partial {
		return hindered(5, "health does not know all hosts")
	}
	for _, c := range health.Checks {
		if c.Muted != nil && c.Code != reason.OlderDamaged {
			s.try("unmute", c.Code)
		}
		for _, p := range c.Problems {
			if c.Code == reason.HoldBroken { // too briefly for watchCopies, perhaps; the world thaws nothing
				s.broke(1, "%s", p.Text)
			}
			if !s.isNews(c.Code) && !s.livesWith(c, p.Text) {
				s.repairBucket(c.Code)
				s.acceptOwnFiles(p)
				s.repeatOneShot(p)
				s.freeKeptPort(p)
				s.freeKeptAddress(p)
				s.repeatRestore(p)
				s.follow(p.Command)
				o = cmp.Or(o, hindered(5, "health says %s of %s: %s → %s", c.Code, p.Name, p.Text, p.Command))
			}
		}
	}
	return o
}

// freeKeptAddress reboots the host of box, as health advises, if a soft reboot may have killed podman there.
func (s *settling) freeKeptAddress(p api.Problem) {
	const reboot = "systemctl reboot"
	owner := s.workloads["box"].Owner
	if !strings.Contains(p.Command, "podman has kept it") || !s.intents.has(down, owner) || s.followed[reboot] > 0 {
		return
	}
	s.followed[reboot]++
	if s.on(s.machine(owner), `[ -z "$(podman ps -q)" ]`) {
		s.reboot([]string{owner})
		s.trace.count("addresses that podman had kept", 1)
	}
}

// acceptOwnFiles keeps a host's own start files, as health advises, if they may differ.
func (s *settling) acceptOwnFiles(p api.Problem) {
	if p.Code != reason.StartFilesDiffer {
		return
	}
	for file := range strings.SplitSeq(p.Text[strings.LastIndex(p.Text, ": ")+2:], ", ") {
		if !s.mayDiffer(file) {
			return
		}
	}
	for word := range strings.FieldsSeq(p.Command) {
		if strings.HasSuffix(word, "/differences") {
			s.on(s.machine(p.Name), "rm -rf "+word)
			s.trace.count("differing start files that were accepted", 1)
		}
	}
}

// mayDiffer reports whether a start file is the program, which hosts patch at different times, or one that the operator
// edits and that may be newer than the point from which its workload was recovered.
func (s *settling) mayDiffer(file string) bool {
	name := strings.TrimPrefix(file, "/etc/default/")
	if file == "/srv/shop/box.env" {
		name = "box"
	}
	return file == ledger || s.record.wasRecovered(name)
}

func (s *settling) allAnswer() *obstacle {
	asked := time.Now()
	for _, c := range s.clients {
		if !s.within(time.Second, func() bool { return c.answered(asked) }) {
			w := s.workloads[c.name]
			return hindered(3, "health is ok, and %s does not answer; it is %s on %s", c.name, w.Status.State, w.Owner)
		}
	}
	return nil
}

func (s *settling) noneFrozen() *obstacle {
	for _, c := range s.copies.where(func(c treeCopy) bool { return c.idle > 0 }) {
		if !s.within(time.Second, func() bool {
			return s.copies.where(func(now treeCopy) bool { return now.pid == c.pid && now.idle > 0 }) == nil
		}) {
			return hindered(5, "a copy of %s stands still on %s", c.workload, c.host)
		}
	}
	return nil
}

func (s *settling) noneArmed() *obstacle {
	if what := s.armedElsewhere(); what != "" {
		return hindered(1, "%s", what)
	}
	for _, d := range definitions {
		if w := s.workloads[d.name]; d.kind == unit && w.Protection != nil && w.Newest != nil {
			owner, starts := s.machine(w.Owner), false
			if owner.read(func() { starts = owner.startsAtBoot(d.name + ".service") }); starts {
				return hindered(1, "a boot of %s would start %s, even if it had been recovered elsewhere", w.Owner, d.name)
			}
		}
	}
	return nil
}

// excuse returns what a lost write was given up by, or "".
func (s *settling) excuse(d definition, n note) string {
	back := s.record.excuse(d, n)
	faults := slices.ContainsFunc(append([]string{back.lostOn}, script.Coordinators...), func(name string) bool { return s.intents.has(struck, name) })
	switch {
	case s.intents.has(maintained, back.lostOn) && !faults && !s.intents.has(recovered, back.workload):
		s.broke(2, "%s has lost writes by a failover from %s, which only a maintenance had taken down", d.name, back.lostOn)
	case back.kind == "" && d.volatile && s.mayHaveLostMemory(d):
		return "the end of a tree that had them in memory"
	}
	return back.kind
}

// nothingLost checks rule 2.
func (s *settling) nothingLost() *obstacle {
	for _, c := range s.clients {
		lost, err := c.audit(s.ctx)
		if err != nil {
			return hindered(3, "health is ok, and %s does not show its ledger", c.name)
		}
		if len(lost) > 0 {
			s.insist("ask what was rolled back", func() bool { return s.look() != nil && s.lookAtMigrations() })
		}
		lost = slices.DeleteFunc(lost, func(n note) bool {
			excuse := s.excuse(c.definition, n)
			if excuse != "" {
				s.trace.count("writes that were lost by "+excuse, 1)
			}
			return excuse != ""
		})
		if len(lost) > 0 {
			first, last := lost[0], lost[len(lost)-1]
			s.broke(2, "%s has lost %d writes, from number %s at %s to %s at %s; its last recovery is %+v", c.name, len(lost),
				first.number, first.acknowledged.Format(clock), last.number, last.acknowledged.Format(clock), s.record.workload(c.name).Recovery)
		}
	}
	return nil
}

// pointsRestore has a copy of each protected workload restored from its newest point, which must take a connection.
func (s *settling) pointsRestore() *obstacle {
	for _, d := range definitions { // before any drill, because that of a set's member takes the others along
		if w := s.workloads[d.name]; w.Protection != nil && w.Newest == nil {
			return hindered(3, "health is ok, and %s has no restore point", d.name)
		}
	}
	for _, d := range definitions {
		if s.workloads[d.name].Protection == nil || s.typed["drilled "+d.name] != (time.Time{}) {
			continue
		}
		if a := s.do("drill", d.name, "--tcp", cmp.Or(s.addressOf(d), "127.0.0.1")+":"+d.port, "--within", "10s"); a.unavailable() {
			return hindered(3, "health is ok, and %s cannot be drilled", d.name)
		} else if !a.ok() {
			s.broke(3, "health is ok, and the drill of %s fails:\n%s%s", d.name, a.out, a.complaint)
		}
		s.typed["drilled "+d.name] = time.Now()
		s.trace.count("restore points that were restored", 1)
	}
	return nil
}
