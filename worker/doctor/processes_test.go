package doctor

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/tree/settings"
)

// expectOne fails unless there is one finding, whose "VERDICT GRADE: DETAIL → MEND" has the words. No words: no finding.
func expectOne(t *testing.T, f check.Findings, words string) {
	t.Helper()
	var said []string
	for _, x := range f.List {
		said = append(said, strings.TrimSpace(x.Verdict+" "+x.Grade)+": "+x.Detail+" → "+x.Mend)
	}
	if len(said) != min(1, len(words)) || !strings.HasPrefix(strings.Join(said, ""), words) {
		t.Errorf("the doctor says %q, want %q", said, words)
	}
}

func TestEverySettingThatIsLostIsAFinding(t *testing.T) {
	limit := func(file, value string) settings.Settings {
		return settings.Settings{Limits: settings.Limits{file: value}}
	}
	thread := func(t settings.Thread) settings.Settings {
		return settings.Settings{Threads: map[int]settings.Thread{7: t}}
	}
	for want, s := range map[string]settings.Settings{
		"": {},
		"GO: the limits come along: memory.max=9":       limit("memory.max", "9"),
		"NO-GO: pids.max=9 would be lost":               limit("pids.max", "9"),
		"NO-GO: memory.zswap.writeback=0 would be lost": limit("memory.zswap.writeback", "0"),
		"NO-GO: cpu.weight=9 would be lost":             limit("cpu.weight", "9"),
		"NO-GO: cpuset.cpus=2-5 would be lost":          limit("cpuset.cpus", "2-5"),
		"GO: threads stay bound to processors 1,3":      thread(settings.Thread{Processors: "1,3"}),
		"GO warning: threads are bound":                 thread(settings.Thread{Processors: "3-4"}),
		"GO warning: a process has the OOM score -5":    thread(settings.Thread{OOM: -5}),
		"NO-GO: thread 7 runs under SCHED_DEADLINE":     thread(settings.Thread{Schedule: settings.Schedule{Policy: unix.SCHED_DEADLINE}}),
		"GO warning: limits on devices":                 {Left: []string{"io.max=8:0 wbps=1"}},
		"NO-GO: the rebuilt copy would take 3 MiB":      {Outgrows: 3 << 20},
	} {
		var f check.Findings
		inv := workerapi.Inventory{Settings: checkSourceSettings(&f, &s)}
		inv.Spec.Limits.CPUWeight = 9
		p := processesTarget{resources: targetResources{[]string{"memory", "cpuset"}, "0-3", "0", "6.1.0-40"}}
		p.CheckSettings(&f, inv, false, 0)
		expectOne(t, f, want)
	}
}

func TestAUserWithAnotherNumberIsAFinding(t *testing.T) {
	const is = "user postgres is 112 on alpha and "
	for _, c := range []struct{ passwd, unit, want string }{
		{"other:x:112:1\npostgres:x:112:1", "", ""},
		{"postgres:x:115:1", "", "GO warning: " + is + "115 here"},
		{"sshd:x:112:1", "", "NO-GO: " + is + "unknown here, where 112 is sshd"},
		{"", "", "GO warning: " + is + "unknown here"},
		{"", "/system.slice/db.service", "NO-GO: " + is + "unknown here"},
		{"postgres:x:115:1", "/system.slice/db.service", "NO-GO: " + is + "115 here"},
	} {
		inv := workerapi.Inventory{Host: "alpha", Accounts: workerapi.Accounts{Users: map[int]string{112: "postgres"}}}
		inv.Spec.Volumes = []workload.Volume{{Host: "/srv/db", Inside: "/srv/db"}}
		p := processesTarget{accounts: hostAccounts{users: parseAccounts(c.passwd)}}
		var f check.Findings
		p.CheckAccounts(&f, inv, c.unit != "")
		expectOne(t, f, c.want)
	}
}

func TestNoNumberOfAServiceMayBeAnothersOnItsTarget(t *testing.T) {
	p := processesTarget{accounts: hostAccounts{users: parseAccounts("ann:x:1500:1\nnobody:x:65534:1"), groups: parseAccounts("staff:x:50:\nnobody:x:65534:")}}
	type names = map[int]string
	for want, inv := range map[string]workerapi.Inventory{
		"NO-GO: group pay is 50":               {Accounts: workerapi.Accounts{Groups: names{50: "pay"}}},
		"NO-GO: user pay is 1500":              {Access: workerapi.VolumeAccess{Owners: workerapi.Accounts{Users: names{1500: "pay", 7: "lp"}}}},
		"NO-GO: the service runs as user 1500": {Processes: []workerapi.Process{{UID: 1500}, {UID: 1500}}},
		"":                                     {Accounts: workerapi.Accounts{Groups: names{65534: "nogroup"}}},
	} {
		var f check.Findings
		p.CheckAccounts(&f, inv, false)
		expectOne(t, f, want)
	}
}

func TestSessionsThatARestoreCannotRebuild(t *testing.T) {
	for name, c := range map[string]struct {
		procs [][3]int // pid, parent, session
		want  int
	}{
		"a daemon whose leader has ended":     {[][3]int{{1, 0, 1}, {3, 1, 2}, {4, 3, 2}}, 0},
		"an orphan whose leader lives":        {[][3]int{{1, 0, 1}, {2, 1, 2}, {4, 1, 2}}, 0},
		"forked before two calls of setsid":   {[][3]int{{1, 0, 1}, {2, 1, 2}, {3, 2, 3}, {4, 3, 1}}, 0},
		"before setsid, below such an orphan": {[][3]int{{1, 0, 1}, {2, 1, 2}, {4, 1, 2}, {5, 4, 5}, {6, 5, 2}}, 0},
		"a shell's job":                       {[][3]int{{5, 4, 4}, {6, 5, 4}}, 0},
		"an orphan below a subreaper":         {[][3]int{{1, 0, 1}, {2, 1, 1}, {4, 2, 3}}, 4},
		"two sessions through one leader":     {[][3]int{{1, 0, 1}, {2, 1, 2}, {3, 2, 3}, {4, 3, 2}, {5, 3, 1}}, 5},
	} {
		var procs []check.Process
		for _, p := range c.procs {
			procs = append(procs, check.Process{Pid: p[0], Parent: p[1], Session: p[2]})
		}
		if got := misplaced(procs); got != c.want {
			t.Errorf("%s: got process %d, want %d", name, got, c.want)
		}
	}
}
