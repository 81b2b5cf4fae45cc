package programs

import (
	"slices"
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/internal/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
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
	s := newStage(t)
	first := hosttest.Run(t, s.beta.Host, "python3", "-c", "import os; print(min(os.sched_getaffinity(0)))")
	s.beta.Under = strings.Fields("choom -n 300 -- ionice -c 2 -n 1 taskset -c " + first)
	if err := s.beta.Restart(t.Context()); err != nil {
		t.Fatal(err)
	}
	controllers := strings.Fields(hosttest.Run(t, s.alpha.Host, "cat", "/sys/fs/cgroup/cgroup.controllers"))
	run := []string{"run", "tuned", "--host", "alpha", "--limit=memory=2GiB", "--", "python3", "-c", tuned}
	files, script := []string{"cgroup.max.descendants"}, "echo 7 > tuned/cgroup.max.descendants"
	if slices.Contains(controllers, "memory") {
		files = append(files, "memory.max")
	} else {
		s.refuses(t, errs.Refused, []string{"no memory controller"}, run...)
		run = slices.Delete(run, 4, 5)
	}
	s.do(t, run...)
	hosttest.Run(t, s.alpha.Host, "sh", "-ec", "cd /sys/fs/cgroup/drover; echo 5 > cgroup.max.depth; "+script)
	on := func(m *cluster.Member) string {
		return hosttest.Run(t, m.Host, append([]string{"sh", "-c", showSettings, "sh"}, files...)...)
	}
	hosttest.Eventually(t, "the tree has tuned itself", func() bool { return strings.Contains(on(s.alpha), "sleep ") })
	want := on(s.alpha)
	t.Log("\n" + want)
	same := func(m *cluster.Member, after string) {
		t.Helper()
		if got := on(m); got != want {
			t.Errorf("after %s the tree has\n%s\nwant\n%s", after, got, want)
		}
	}

	hosttest.Eventually(t, "beta answers", func() bool { return s.ask(t, "doctor", "tuned", "--to", "beta").code == 0 })
	said := s.do(t, "doctor", "tuned", "--to", "beta", "--verbose")
	for _, words := range []string{"come along: cgroup.max.descendants=7", "stay on this host: cgroup.max.depth=5"} {
		if !strings.Contains(said, words) {
			t.Errorf("the doctor does not say %q:\n%s", words, said)
		}
	}
	s.move(t, "tuned", "beta")
	same(s.beta, "a move")

	s.do(t, "checkpoint", "tuned", "--dir", "/root/tuned", "--final-state", "dead")
	s.awaitState(t, "tuned", workload.Exited)
	s.do(t, "restore", "tuned", "--dir", "/root/tuned", "--host", "beta")
	same(s.beta, "a restore")

	s.do(t, "protect", "tuned", "--every", "1h")
	hosttest.Eventually(t, "there is a restore point", func() bool {
		p := s.workload(t, "tuned").Status.Points
		return p != nil && !p.Newest.IsZero()
	})
	if err := s.beta.Kill(t.Context()); err != nil {
		t.Fatal(err)
	}
	hosttest.Eventually(t, "it is recovered", func() bool {
		return s.ask(t, "recover", "tuned", "--off", "beta", "--reason", "the test has ended it").code == 0
	})
	same(s.alpha, "a recovery")
}

func TestUsersAreComparedByName(t *testing.T) {
	s := newStage(t)
	hosttest.Run(t, s.alpha.Host, "sh", "-ec", "groupadd -g 712 shop; useradd -r -u 712 -g 712 shop")
	hosttest.Run(t, s.beta.Host, "sh", "-ec", "groupadd -g 716 shop; useradd -r -u 715 -g 716 shop")
	s.do(t, "run", "shop", "--host", "alpha", "--user", "712", "--", "sleep", "9999")
	mends := []string{"usermod -u 712 shop", "groupmod -g 712 shop"}
	said := s.do(t, "doctor", "shop", "--to", "beta", "--verbose")
	for _, words := range append(mends, "user shop is 712 on alpha and 715 here", "group shop is 712 on alpha and 716 here") {
		if !strings.Contains(said, words) {
			t.Errorf("the doctor does not say %q:\n%s", words, said)
		}
	}
	hosttest.Run(t, s.beta.Host, "sh", "-ec", strings.Join(mends, "; "))
	if said := s.do(t, "doctor", "shop", "--to", "beta", "--verbose"); strings.Contains(said, " users ") {
		t.Errorf("its advice was followed, and the doctor says:\n%s", said)
	}
	s.move(t, "shop", "beta")
	if user := hosttest.Run(t, s.beta.Host, "ps", "-o", "user=", "-C", "sleep"); !strings.Contains(user, "shop") {
		t.Errorf("it runs as %q", user)
	}
}
