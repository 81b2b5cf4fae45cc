package programs

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"slices"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// startUnit has alpha's systemd start the program, adopts it, and does once what the doctor prints. It returns the unit
// and what was set.
func (r *zooRun) startUnit(t *testing.T) string {
	s := r.s
	how := asCode([]string{r.unit})
	if r.unit == "" {
		r.unit, how = r.name, "a plain one"
		for _, m := range s.Workers {
			text := "[Service]\nExecStart=" + strings.Join(r.command, " ") + "\n"
			fixture.Check(t, os.WriteFile(m.Path("/etc/systemd/system/"+r.unit+".service"), []byte(text), 0o644))
		}
	}
	t.Cleanup(func() {
		s.Ask(t, "rm", "--force", r.name)
		for _, m := range s.Workers {
			said, _ := m.Run(context.WithoutCancel(t.Context()), "sh", "-c", `journalctl -n 25 -u "$0" -u drover-worker; systemctl stop "$0"`, r.unit)
			if t.Failed() {
				t.Logf("--- the journal of %s\n%s", m.Name, said)
			}
		}
	})
	for i, m := range s.Workers { // so that its pids are free on the target
		hosttest.Run(t, m.Host, "sh", "-c", fmt.Sprintf("echo %d > /proc/sys/kernel/ns_last_pid", 10000*(i+1)))
	}
	hosttest.Run(t, s.Alpha.Host, "systemctl", "start", r.unit)
	r.adopt(t)
	var report api.DoctorReport
	if a := s.Ask(t, "doctor", r.name, "--to", "beta", "--json"); json.Unmarshal([]byte(a.Out), &report) != nil {
		t.Fatalf("the doctor says %s%s", a.Out, a.Complaint)
	}
	for _, f := range report.Findings {
		if f.Check == "unit" {
			w := s.Workload(t, r.name)
			hosttest.Run(t, s.Alpha.Host, "sh", "-ec", strings.Split(f.Mend, "`")[1])
			awaitNext(t, s, w, workload.Restarted)
			r.adopt(t)
			return how + ": " + asCode(r.settings(t))
		}
	}
	return how
}

// switchOffLogind logs in, expects the doctor to refuse a move, and runs the command that it advises.
func (r *zooRun) switchOffLogind(t *testing.T) {
	s := r.s
	fixture.Check(t, r.connect(t, s, r.address, r.clients)(1))
	a := s.Ask(t, "doctor", r.name, "--to", "beta")
	_, advice, isNamed := strings.Cut(a.Out, "pam_systemd")
	if a.Code == 0 || !isNamed {
		t.Fatalf("the doctor says %s%s", a.Out, a.Complaint)
	}
	for _, m := range s.Workers {
		on(t, m, strings.Split(advice, "`")[1])
	}
}

// adopt adopts the unit when it listens.
func (r *zooRun) adopt(t *testing.T) {
	t.Helper()
	hosttest.Eventually(t, r.unit+" listens", func() bool {
		return strings.Contains(hosttest.Run(t, r.s.Alpha.Host, "ss", "-Hltn", "--cgroup"), "/"+r.unit+".service")
	})
	var a fixture.Answer
	hosttest.Eventually(t, "what its start has left in the background has ended", func() bool {
		a = r.s.Ask(t, "adopt", r.name, "--unit", r.unit, "--host", "alpha", "--address", r.address+"/24")
		return !strings.Contains(a.Complaint, "separate programs")
	})
	if a.Code != 0 {
		t.Fatal(a.Complaint)
	}
}

// settings returns the names of what the doctor's command has set.
func (r *zooRun) settings(t *testing.T) (names []string) {
	for line := range strings.Lines(hosttest.Run(t, r.s.Alpha.Host, "cat", "/etc/systemd/system/"+r.unit+".service.d/movable.conf")) {
		if name, _, ok := strings.Cut(line, "="); ok {
			names = append(names, name)
		}
	}
	return slices.Compact(names)
}

func (r *zooRun) property(t *testing.T, m *cluster.Member, name string) string {
	t.Helper()
	return hosttest.Run(t, m.Host, "systemctl", "show", r.unit, "-P", name)
}

// isUnitOf returns when the systemd of one host has taken the tree over, and the unit has ended on the other one.
func (r *zooRun) isUnitOf(t *testing.T, here, there *cluster.Member) {
	t.Helper()
	hosttest.Eventually(t, "the unit is active on "+here.Name+" alone", func() bool {
		return r.property(t, here, "ActiveState") == "active" && !strings.Contains(r.property(t, here, "DropInPaths"), "zz-drover") &&
			r.property(t, there, "ActiveState") == "inactive"
	})
}

// obeysSystemctl has the unit, which is back on alpha, reload, and start anew from the files that have moved.
func (r *zooRun) obeysSystemctl(t *testing.T) {
	t.Helper()
	if r.property(t, r.s.Alpha, "CanReload") == "yes" {
		hosttest.Run(t, r.s.Alpha.Host, "systemctl", "reload", r.unit)
	}
	hosttest.Run(t, r.s.Alpha.Host, "systemctl", "restart", r.unit)
}
