package reasons

import (
	"encoding/json"
	"fmt"
	"regexp"
	"slices"
	"strings"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/testenv/internal/fixture"
)

// names are the words that are arguments in the advice of these situations, and what is typed for them.
var names = map[string]string{
	"job": "job", "alpha": "alpha", "beta": "beta", "HOST": "alpha", "DIR": "/var/tmp/job",
	"hosts": "hosts", "plans": "plans", "groups": "groups", "operators": "operators", "host/alpha": "host/alpha", "host/beta": "host/beta",
}

var (
	alternative = regexp.MustCompile(`; (?:or )?|, or `)
	suggested   = regexp.MustCompile("drover ([^,`]*)")
)

// choices returns the commands of an advice, grouped into those that are typed one after the other.
func choices(advice string) (all [][]string) {
	for _, choice := range alternative.Split(advice, -1) {
		var lines []string
		for _, m := range suggested.FindAllStringSubmatch(choice, -1) {
			words := strings.Fields(m[1])
			line := words[0]
			for _, word := range words[1:] {
				if typed, ok := names[word]; ok {
					word = typed
				} else if !strings.HasPrefix(word, "--") {
					break
				}
				line += " " + word
			}
			lines = append(lines, line)
		}
		if len(lines) > 0 {
			all = append(all, lines)
		}
	}
	return all
}

// follows types each choice of an advice. situation brings the advice about anew for each, and returns it.
func (s *scene) follows(what string, situation func() string) {
	s.t.Helper()
	for i, n := 0, 1; i < n; i++ {
		advice := situation()
		all := choices(advice)
		if n = len(all); n == 0 {
			s.t.Fatalf("%s: no command in %q", what, advice)
		}
		s.t.Logf("%s: %q of %q", what, all[i], advice)
		for _, line := range all[i] {
			s.do(line)
		}
		if a := s.Ask(s.t, "rm", "--force", "job"); a.Code != 0 && !a.Is(errs.NotFound) { // the advice may have removed it
			s.t.Fatalf("drover rm --force job: %s", a)
		}
	}
}

// refusal returns the next step of a command that fails.
func (s *scene) refusal(line string) string {
	s.t.Helper()
	a := s.Ask(s.t, strings.Fields("--json "+line)...)
	var failed struct{ Next string }
	if a.Code == 0 || json.Unmarshal([]byte(a.Complaint), &failed) != nil {
		s.t.Fatalf("drover %s: %s", line, a)
	}
	return failed.Next
}

// cause returns the next step of job's reason with that code, which must be there at once.
func (s *scene) cause(code string) string {
	s.t.Helper()
	e := fixture.Decode[api.Explanation](s.t, s.Cluster, "explain", "job")
	i := slices.IndexFunc(e.Causes, func(c api.Cause) bool { return c.Code == code })
	if i < 0 {
		s.t.Fatalf("job has no reason %s: %+v", code, e)
	}
	return e.Causes[i].Command
}

// leaves runs a command, and checks that job is in that state at once.
func (s *scene) leaves(line string, want workload.State) {
	s.t.Helper()
	s.do(line)
	all := fixture.Read(s.t, s.Cluster, (*client.Client).Workloads)
	if len(all) != 1 || all[0].Status.State != want && all[0].Status.State != workload.Silent {
		s.t.Fatalf("after drover %s, job is not %s: %+v", line, want, all)
	}
}

const run = "run job --host alpha -- sleep 100000"

// advice types what errors and reasons suggest, in the situations in which they do.
func advice(s *scene) {
	for _, line := range []string{"show service/none", "show host/none", "show plan/none", "rm group/none", "rm operator/none"} {
		s.follows(line, func() string { return s.refusal(line) })
	}
	for i, line := range []string{"run job -- sleep 1", "rm job", "restore job --host beta --dir /var/tmp/job"} {
		s.follows(line, func() string {
			s.leaves(run, workload.Running)
			return s.refusal(line)
		})
		s.follows(line+", while it is paused", func() string {
			s.leaves(run, workload.Running)
			s.leaves(fmt.Sprintf("checkpoint job --dir /var/tmp/paused-%d --final-state stopped", i), workload.Stopped)
			return s.refusal(line)
		})
	}
	s.follows("a workload is stopped", func() string {
		s.leaves(run, workload.Running)
		s.leaves("checkpoint job --dir /var/tmp/job --final-state stopped", workload.Stopped)
		return s.cause(reason.WorkloadStopped)
	})
	s.follows("a workload has ended", func() string {
		s.leaves(run, workload.Running)
		s.leaves("stop job", workload.Exited)
		return s.cause(reason.WorkloadExited)
	})
	s.follows("a copy was left", func() string {
		s.leaves(run, workload.Running)
		s.leaves("migrate job --to beta --policy must-move --probation 100ms --final-state stopped --source-final-state stopped", workload.Stopped)
		s.cause(reason.CopyLeft)
		return s.refusal("continue job --host alpha")
	})
}

// lostAdvice types what is suggested for a workload whose host has rebooted.
func lostAdvice(s *scene) {
	lose := func() string {
		s.do(run)
		s.reboot(s.Alpha)
		s.AwaitProblem(s.t, reason.WorkloadLost, "job")
		return s.cause(reason.WorkloadLost)
	}
	s.follows("a workload is lost", lose)
	lose()
	_, line, _ := strings.Cut(s.do("show job"), "start anew")
	line, _, _ = strings.Cut(strings.TrimSpace(line), "\n")
	s.leaves(strings.TrimPrefix(line, "drover "), workload.Running)
}
