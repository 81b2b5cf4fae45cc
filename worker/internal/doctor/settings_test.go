package doctor

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/tree/settings"
)

// expectOne fails unless there is one finding, whose "VERDICT GRADE: DETAIL → MEND" has the words. No words: no finding.
func expectOne(t *testing.T, f findings, words string) {
	t.Helper()
	var said []string
	for _, x := range f.list {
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
		"GO: the limits come along: memory.max=9":    limit("memory.max", "9"),
		"GO warning: pids.max=9 would be lost":       limit("pids.max", "9"),
		"NO-GO: cpu.weight=9 would be lost":          limit("cpu.weight", "9"),
		"GO warning: cpuset.cpus=2-5 would be lost":  limit("cpuset.cpus", "2-5"),
		"GO: threads stay bound to processors 1,3":   thread(settings.Thread{Processors: "1,3"}),
		"GO warning: threads are bound":              thread(settings.Thread{Processors: "3-4"}),
		"GO warning: a process has the OOM score -5": thread(settings.Thread{OOM: -5}),
		"NO-GO: thread 7 runs under SCHED_DEADLINE":  thread(settings.Thread{Schedule: settings.Schedule{Policy: unix.SCHED_DEADLINE}}),
		"GO warning: limits on devices":              {Left: []string{"io.max=8:0 wbps=1"}},
		"NO-GO: the rebuilt tree would take 3 MiB":   {Outgrows: 3 << 20},
	} {
		var f findings
		inv := workerapi.Inventory{Settings: judgeSourceSettings(&f, &s)}
		inv.Spec.Limits.CPUWeight = 9
		judgeSettings(&f, inv, place{resources: resources{[]string{"memory", "cpuset"}, "0-3", "0"}})
		expectOne(t, f, want)
	}
}

func TestAUserWithAnotherNumberIsAFinding(t *testing.T) {
	const is = "user postgres is 112 on alpha and "
	for _, c := range []struct{ passwd, unit, want string }{
		{"other:x:112:1\npostgres:x:112:1", "", ""},
		{"postgres:x:115:1", "", "GO warning: " + is + "115 here"},
		{"sshd:x:112:1", "", "GO warning: " + is + "unknown here, where 112 is sshd"},
		{"postgres:x:115:1", "/system.slice/db.service", "NO-GO: " + is + "115 here"},
	} {
		inv := workerapi.Inventory{Host: "alpha", Accounts: workerapi.Accounts{Users: map[int]string{112: "postgres"}}}
		inv.Spec.Volumes = []workload.Volume{{Host: "/srv/db", Inside: "/srv/db"}}
		p := place{accounts: hostAccounts{users: parseAccounts(c.passwd)}}
		p.unit.Cgroup = c.unit
		var f findings
		judgeAccounts(&f, inv, p)
		expectOne(t, f, c.want)
	}
}
