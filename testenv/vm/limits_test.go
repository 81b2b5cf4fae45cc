package vm_test

import (
	"strings"
	"testing"

	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
)

// forks has 24 MiB that three processes share.
const forks = `import os, time
data = b"x" * (24 << 20)
if os.fork() and os.fork():
    print("ready", flush=True)
time.sleep(9999)`

// limitsHoldAfterAMove needs all controllers in cgroup v2, and a root that may lower OOM scores.
func limitsHoldAfterAMove(t *testing.T, c *site) {
	alpha, beta := c.Alpha, c.Beta
	expect := func(m *cluster.Member, script, want string) {
		t.Helper()
		expect(t, m, "cd /sys/fs/cgroup/drover/job; "+script, want)
	}
	c.Do(t, "run", "job", "--host", "alpha", "--limit", "memory=64MiB,cpu=1.5,pids=16,cpu-weight=200", "--", "python3", "-c", forks)
	hosttest.Eventually(t, "it has forked", func() bool { return strings.Contains(c.Do(t, "logs", "job"), "ready") })
	expect(alpha, "cat memory.max cpu.max pids.max cpu.weight", "67108864 150000 100000 16 200")

	if _, err := c.Drover(t.Context(), "migrate", "job", "--to", "beta"); err == nil || !strings.Contains(err.Error(), "above its memory.max") {
		t.Fatalf("the move of a tree that would outgrow its limit: %v", err)
	}
	c.Do(t, "checkpoint", "job", "--dir", "/root/job")
	expect(alpha, `echo +io +cpuset > ../../cgroup.subtree_control; echo +io +cpuset > ../cgroup.subtree_control
			echo 256M > memory.max; echo 300 > io.weight; echo 0 > cpuset.cpus; echo $(cat /sys/block/vda/dev) wiops=900 > io.max
			last=$(sort -n cgroup.procs | tail -n 1); echo -500 > /proc/$last/oom_score_adj; chrt -f -p 7 $last`, "")
	said := c.Do(t, "doctor", "job", "--to", "beta")
	if t.Log(said); !strings.Contains(said, "stay on this host: io.max=") {
		t.Error("the doctor does not name the limit on a device")
	}
	c.Move(t, "job", "beta")
	expect(beta, "cat memory.max cpu.max pids.max cpu.weight io.weight cpuset.cpus", "268435456 150000 100000 16 200 default 300 0")
	expect(beta, "ps -o oomadj=,rtprio= $(cat cgroup.procs) | sort -n", "-500 7 0 - 0 - 0 -")
	expect(beta, "echo $(($(cat memory.current) > 24 << 20))", "1")

	c.Do(t, "stop", "job")
	c.Do(t, "restore", "job", "--dir", "/root/job", "--host", "alpha")
	expect(alpha, "echo $(($(cat memory.max) > 100 << 20)); grep -w oom_kill memory.events; wc -l < cgroup.procs", "1 oom_kill 0 4")
	c.Do(t, "rm", "job", "--force")
}
