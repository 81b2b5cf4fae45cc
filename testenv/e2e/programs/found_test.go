package programs

import (
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/testenv/host/hosttest"
)

func TestADirectoryThatWasFoundMovesAndHarmsNobody(t *testing.T) {
	s := newCluster(t)
	const dir = "/var/lib/diary"
	alpha := func(script string) string { return on(t, s.Alpha, script) }
	beta := func(script string) string { return on(t, s.Beta, script) }
	holds := func(host func(string) string, want string) {
		t.Helper()
		hosttest.Eventually(t, dir+" holds "+want, func() bool { return strings.Join(strings.Fields(host("cat "+dir+"/* || true")), " ") == want })
	}
	refused := func(words ...string) {
		t.Helper()
		s.Refuses(t, errs.Refused, words, "migrate", "diary", "--to", "beta")
	}
	alpha("mkdir " + dir + "; echo closed > " + dir + "/a")
	alpha("mkdir /run/diary; touch /run/diary/pid") // in a file system in which it has nothing open
	beta("mkdir " + dir + "; echo betas > " + dir + "/a")
	run := []string{"run", "diary", "--host", "alpha", "--", "sh", "-c",
		`cp /bin/sleep $0/.program; exec 3<>$0/b; echo open >&3; exec $0/.program 100000`, dir}
	s.Do(t, run...)
	holds(alpha, "closed open")
	finds(t, doctorAccepts(t, s, "diary", "beta"), "GO volumes alpha", dir+" ")

	// Others use it: on the source by a socket alone, on the target as their working directory.
	s.Do(t, "run", "other", "--host", "alpha", "--", "nc", "-lU", dir+"/socket")
	hosttest.Eventually(t, "it listens", func() bool { return strings.Contains(alpha("ls "+dir), "socket") })
	refused(dir+" cannot go with it", "(nc)")
	s.Do(t, "rm", "--force", "other")
	alpha("rm " + dir + "/socket")
	s.Do(t, "run", "other", "--host", "beta", "--dir", dir, "--", "sleep", "100000")
	refused(dir + " is in use here")
	s.Do(t, "rm", "--force", "other")

	// A part of it lies elsewhere.
	alpha("mkdir /mnt/rest; echo rest > /mnt/rest/d; ln -s /mnt/rest " + dir + "/.rest")

	// The tree would not see it on the target.
	beta("mount --bind " + dir + " " + dir)
	refused(dir + " is a file system of its own here")
	beta("umount " + dir)

	// A move that is undone leaves both hosts as they were.
	alpha("head -c 16M /dev/urandom > " + dir + "/.ballast") // it takes minutes to send
	s.Do(t, "migrate", "diary", "--to", "beta", "--bandwidth", "100KB", "--detach")
	hosttest.Eventually(t, "beta has made room", func() bool { return strings.Contains(beta("ls /var/lib"), "diary.drover-set-aside") })
	s.Do(t, "abort", string(s.Workload(t, "diary").Migration))
	s.AwaitWorkload(t, "diary", "the move is over", func(w api.Workload) bool { return w.Migration == "" })
	alpha("rm " + dir + "/.ballast")
	holds(alpha, "closed open")
	holds(beta, "betas")

	// It is in checkpoints.
	s.Move(t, "diary", "beta")
	holds(beta, "closed open")
	beta("grep rest " + dir + "/.rest/d; test -e /run/diary/pid; echo later > " + dir + "/c")
	s.Do(t, "checkpoint", "diary", "--dir", "/root/diary", "--final-state", "dead")
	s.AwaitState(t, "diary", workload.Exited)
	beta("echo spoilt > " + dir + "/b")
	s.Do(t, "restore", "diary", "--dir", "/root/diary", "--host", "beta")
	s.Move(t, "diary", "alpha")
	holds(alpha, "closed open later")
	holds(beta, "betas")
	s.Do(t, run...) // it is still the workload that this asks for

	// From a disk of its own to a plain directory, and back.
	s.Do(t, "rm", "--force", "diary")
	alpha("mkdir /mnt/disk; mount --bind /mnt/disk " + dir)
	s.Do(t, run...)
	holds(alpha, "open")
	s.Move(t, "diary", "beta")
	beta("echo again > " + dir + "/c")
	s.Move(t, "diary", "alpha")
	holds(alpha, "open again")
	holds(beta, "betas")
}
