package programs

import (
	"slices"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// tuned has a child and a thread with settings of their own.
const tuned = `import os, subprocess, threading, time
def tune():
    os.sched_setaffinity(0, {max(os.sched_getaffinity(0))})
    os.nice(3)
    with open(f"/proc/{threading.get_native_id()}/timerslack_ns", "w") as slack:
        slack.write("7000")
    subprocess.run(["ionice", "-c", "2", "-n", "6", "-p", str(threading.get_native_id())], check=True)
    subprocess.Popen("choom -n 700 -- ionice -c 3 chrt -b 0 sleep 9999".split())
    time.sleep(9999)
threading.Thread(target=tune).start()
`

// showSettings prints the settings of the workload tuned, as the usual tools see them.
const showSettings = `cd /sys/fs/cgroup/drover/tuned
for file in "$@"; do grep -H . $file; done
for t in $(cat cgroup.threads); do
	echo $(awk '/^(Name|NSpid|Cpus_allowed_list)/ {print $NF}' /proc/$t/status) $(ionice -p $t) \
		nice,priority,policy $(cut -d' ' -f19,40,41 /proc/$t/stat) oom,slack $(cat /proc/$t/oom_score_adj /proc/$t/timerslack_ns)
done | sort`

// TestWhatWasSetStaysSet takes a tree through a move, a checkpoint and a recovery. The worker of beta has settings of
// its own, which the tree must not inherit. It sets the limits that this machine has controllers for; testenv/vm has
// all of them.
func TestWhatWasSetStaysSet(t *testing.T) {
	s := newCluster(t)
	first := hosttest.Run(t, s.Beta.Host, "python3", "-c", "import os; print(min(os.sched_getaffinity(0)))")
	s.Beta.Under = strings.Fields("choom -n 300 -- ionice -c 2 -n 1 taskset -c " + first)
	fixture.Check(t, s.Beta.Restart(t.Context()))
	controllers := strings.Fields(hosttest.Run(t, s.Alpha.Host, "cat", "/sys/fs/cgroup/cgroup.controllers"))
	run := []string{"run", "tuned", "--host", "alpha", "--limit=memory=2GiB", "--", "python3", "-c", tuned}
	files, script := []string{"cgroup.max.descendants"}, "echo 7 > tuned/cgroup.max.descendants"
	if slices.Contains(controllers, "memory") {
		files = append(files, "memory.max")
	} else {
		s.Refuses(t, errs.Refused, []string{"no memory controller"}, run...)
		run = slices.Delete(run, 4, 5)
	}
	s.Do(t, run...)
	hosttest.Run(t, s.Alpha.Host, "sh", "-ec", "cd /sys/fs/cgroup/drover; echo 5 > cgroup.max.depth; "+script)
	on := func(m *cluster.Member) string {
		return hosttest.Run(t, m.Host, append([]string{"sh", "-c", showSettings, "sh"}, files...)...)
	}
	hosttest.Eventually(t, "the tree has tuned itself", func() bool { return strings.Contains(on(s.Alpha), "sleep ") })
	want := on(s.Alpha)
	t.Log("\n" + want)
	same := func(m *cluster.Member, after string) {
		t.Helper()
		if got := on(m); got != want {
			t.Errorf("after %s the tree has\n%s\nwant\n%s", after, got, want)
		}
	}

	awaitGo(t, s, "tuned", "beta")
	report := doctorAccepts(t, s, "tuned", "beta")
	finds(t, report, "GO settings", "cgroup.max.descendants=7")
	finds(t, report, "WARNING settings alpha", "cgroup.max.depth=5")
	s.Move(t, "tuned", "beta")
	same(s.Beta, "a move")

	s.Do(t, "checkpoint", "tuned", "--dir", "/root/tuned", "--final-state", "dead")
	s.AwaitState(t, "tuned", workload.Exited)
	s.Do(t, "restore", "tuned", "--dir", "/root/tuned", "--host", "beta")
	same(s.Beta, "a restore")

	s.Do(t, "protect", "tuned", "--every", "1h")
	s.AwaitWorkload(t, "tuned", "there is a restore point", func(w api.Workload) bool {
		p := w.Status.Points
		return p != nil && !p.Newest.IsZero()
	})
	powerOff(t, s.Beta)
	s.Insist(t, "recover", "tuned", "--off", "beta", "--reason", "the test has ended it")
	same(s.Alpha, "a recovery")
}

func usersAreComparedByName(t *testing.T, s *fixture.Cluster) {
	on(t, s.Alpha, "groupadd -g 712 shop; useradd -r -u 712 -g 712 shop")
	on(t, s.Beta, "groupadd -g 716 shop; useradd -r -u 715 -g 716 shop")
	s.Do(t, "run", "shop", "--host", "alpha", "--user", "712", "--", "sleep", "9999")
	mends := []string{"usermod -u 712 shop", "groupmod -g 712 shop"}
	report := doctorAccepts(t, s, "shop", "beta")
	finds(t, report, "WARNING users beta", "shop", "712", "715", mends[0])
	finds(t, report, "WARNING users beta", "shop", "712", "716", mends[1])
	hosttest.Run(t, s.Beta.Host, "sh", "-ec", strings.Join(mends, "; "))
	if left := findings(doctorAccepts(t, s, "shop", "beta"), "WARNING users"); len(left) > 0 {
		t.Errorf("its advice was followed, and the doctor says %+v", left)
	}
	s.Move(t, "shop", "beta")
	if user := hosttest.Run(t, s.Beta.Host, "ps", "-o", "user=", "-C", "sleep"); !strings.Contains(user, "shop") {
		t.Errorf("it runs as %q", user)
	}
	s.Do(t, "rm", "--force", "shop")
	for _, m := range s.Workers {
		on(t, m, "userdel shop")
	}
}
