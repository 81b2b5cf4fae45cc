package script

import (
	"regexp"
	"slices"
	"strings"
	"testing"
)

func TestASeedDrawsOneScriptThatIsReadAsItIsPrinted(t *testing.T) {
	for seed := range uint64(2) {
		s := Draw(seed, 500, Pairs{}, Among{})
		text := s.String()
		if s.Steps() != 500 || Draw(seed, 500, Pairs{}, Among{}).String() != text || Draw(seed+2, 500, Pairs{}, Among{}).String() == text {
			t.Errorf("seed %d does not draw 500 steps of its own", seed)
		}
		if strings.ContainsAny(text, "${|}") {
			t.Errorf("a form is not filled in:\n%s", text)
		}
		if read, err := Parse("# a comment\n" + text); err != nil || read.String() != text {
			t.Errorf("seed %d is read as\n%s%v", seed, read, err)
		}
	}
}

func TestInARushThreeOperatorsShareTheOrdersAndMostlyTheWorkload(t *testing.T) {
	s := Draw(1, 300, Pairs{}, Among{Rush: true})
	text := s.String()
	for _, operator := range Operators {
		if n := strings.Count(text, "[by "+operator+"]\n"); n != 100 {
			t.Errorf("%s gives %d orders", operator, n)
		}
	}
	if read, err := Parse(text); err != nil || read.String() != text {
		t.Errorf("it is read as\n%s%v", read, err)
	}
	steps, same := slices.Concat(s...), 0
	for i, step := range steps[1:] {
		if step.Subject() == steps[i].Subject() {
			same++
		}
	}
	if same < len(steps)/2 || !strings.Contains(text, "ctrl-C") {
		t.Errorf("%d orders are about the workload of the last:\n%s", same, text)
	}
	for _, e := range rush {
		if listed, _ := Find(e.Name); listed.Name != e.Name || listed.Kind != e.Kind {
			t.Errorf("%s is not in Events, or of another kind", e.Name)
		}
	}
}

func TestADrawingCanBeNarrowed(t *testing.T) {
	s := Draw(1, 10, Pairs{}, Among{Events: regexp.MustCompile("^crash$"), Workload: "db"})
	if strings.Count(s.String(), " crash: db") != 10 || len(s[0]) != most[Fault] {
		t.Error(s)
	}
	s = Draw(1, 10, Pairs{}, Among{Cast: "memo", Like: regexp.MustCompile("^stop: .* KILL")})
	if strings.Count(s.String(), " stop: memo --signal KILL") != 10 {
		t.Error(s)
	}
	earthquake := regexp.MustCompile("earthquake")
	for _, among := range []Among{{Events: earthquake}, {Like: earthquake}} {
		if s := Draw(1, 10, Pairs{}, among); s != nil {
			t.Error(s)
		}
	}
}

func TestAWrongLineIsNamed(t *testing.T) {
	for _, line := range []string{"crash: job", "soon crash: job", "1s earthquake: job", "1s stop: job [ctrl-C now]", "1s stop: job [by nobody]"} {
		if _, err := Parse("settle\n" + line); err == nil || !strings.Contains(err.Error(), "line 2") {
			t.Errorf("%s: %v", line, err)
		}
	}
}

func TestAllPairsMeetInTenSeeds(t *testing.T) {
	met := Pairs{}
	for seed := range uint64(10) {
		Draw(seed+1, 500, met, Among{})
	}
	if len(met) != Possible() {
		t.Error(met)
	}
}

func TestEventsMeetOnlyWithinARound(t *testing.T) {
	met := Pairs{}
	met.Add(Round{{Event: "stop"}, {Event: "crash"}, {Event: "stop"}})
	met.Add(Round{{Event: "start"}})
	if len(met) != 1 || !met.Has("crash", "stop") || !met.Has("stop", "crash") || strings.Count(met.String(), ".2.") != 1 {
		t.Error(met)
	}
}

func TestShrinkingLeavesTheStepsThatFail(t *testing.T) {
	s := Draw(1, 160, Pairs{}, Among{})
	first, second := s[2][5].String(), s[9][11].String()
	calls := 0
	fails := func(part Script) bool {
		calls++
		lines := strings.Split(part.String(), "\n")
		return slices.Contains(lines, first) && slices.Contains(lines, second)
	}
	if got, want := Shrink(s, 100, fails).String(), first+"\nsettle\n"+second+"\nsettle\n"; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
	calls = 0
	if part := Shrink(s, 3, fails); calls != 3 || !fails(part) {
		t.Errorf("after %d of 3 tries:\n%s", calls, part)
	}
}

func TestAdviceIsTypedAsItStands(t *testing.T) {
	const silent = "start its worker; if the machine is off for good: drover recover --host beta --off beta --reason TEXT"
	for _, c := range []struct{ advice, dead, want string }{
		{"drover logs job may say why; then: drover start job", "", "start job"},
		{"drover recover db brings it back from its newest restore point, without what it wrote since", "", "recover db"},
		{"drover logs job shows its output; drover rm job forgets it", "", ""},
		{"once it is not needed: drover rm db --host alpha", "", "rm db --host alpha"},
		{"drover rm db --host alpha --force, if it is not wanted", "", ""},
		{"mend that, then: drover maintenance resume maint-1; with --skip it goes on", "", "maintenance resume maint-1"},
		{"accept the older point: drover recover db --point 2030-01-02T03:04:05Z", "", "recover db --point 2030-01-02T03:04:05Z"},
		{"if they take too long: drover protect job --every TIME", "", ""},
		{"drover update --help says how to change it", "", ""},
		{"drover stop db && drover start db", "", "stop db; start db"},
		{"if it serves: drover continue db; if not, at the cost of what it has not saved: drover stop db && drover start db", "", "continue db"},
		{"drover uncordon beta; to try again: drover migrate db --to beta", "", "uncordon beta; migrate db --to beta"},
		{"look, and drover start db tries again; when it runs: drover maintenance resume maint-1", "", "start db; maintenance resume maint-1"},
		{"drover drain beta, then drover rm host/beta", "", "drain beta"},
		{"move them together: drover migrate db --to beta --with store,web", "", "migrate db --to beta --with store,web"},
		{"drover migrate box --to beta --mode cold", "", "migrate box --to beta --mode cold"},
		{"drover unprotect set/shop, then repeat the command", "", "unprotect set/shop"},
		{"see that the target can be read; then: drover points verify job --offsite", "", "points verify job --offsite"},
		{"add another host, or make the group smaller: drover group set pair --remove db", "", "group set pair --remove db"},
		{"drover show db says how it comes back with its data; to give those up, run drover rm db, and repeat this command", "", ""},
		{"if that is right, and it runs nowhere else: drover rearm db.service --host beta --old-data", "", ""},
		{"see `drover logs db`; if it has nothing left to save, drover stop db --signal 9", "", ""},
		{"see that it runs, or take it out: drover rm coordinator/eris", "", ""},
		{"if the machine is off for good: drover rm host/beta --off", "beta", ""},
		{silent, "", ""},
		{silent, "alpha", ""},
		{silent, "beta", "recover --host beta --off beta --reason no-power"},
	} {
		var lines []string
		for _, args := range AdvisedSteps(c.advice, c.dead) {
			lines = append(lines, strings.Join(args, " "))
		}
		if got := strings.Join(lines, "; "); got != c.want {
			t.Errorf("%s: got %q, want %q", c.advice, got, c.want)
		}
	}
}

func TestACommandForASetNamesItsMembers(t *testing.T) {
	for line, want := range map[string]string{
		"stop set/web --grace 1s": "stop web store --grace 1s",
		"stop web":                "stop web",
		"release set/shop":        "release box",
		"recover web":             "recover web store",
		"recover web --alone":     "recover web --alone",
	} {
		if got := strings.Join(WithMembers(strings.Fields(line)), " "); got != want {
			t.Errorf("%s becomes %s, want %s", line, got, want)
		}
	}
}
