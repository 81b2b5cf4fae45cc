package programs

import (
	"os"
	"slices"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	workerapi "drover/worker/api"
)

func TestATargetWithLittleMemory(t *testing.T) {
	inTurn(t, newCluster(t, "counter"), []subtest{
		{"it is refused before anything is touched", targetWithoutMemoryIsRefused},
		{"what it keeps makes room for a tree that comes", whatIsKeptMakesRoom},
		{"a store without room is refused, or goes to a disk", storeWithoutRoomGoesToADisk},
	})
}

// targetWithoutMemoryIsRefused gives beta's worker a limit that the tree does not fit into.
func targetWithoutMemoryIsRefused(t *testing.T, s *fixture.Cluster) {
	startCounting(t, s)
	restartWith(t, s, "memory_limit: 3MiB")
	s.AwaitHost(t, "beta", "beta is up with its limit", func(h api.Host) bool { return h.State == "up" && h.Facts.MemoryFree == 3<<20 })
	pid := s.Workload(t, "count").Status.Pid
	s.Remember(t)

	finds(t, doctorRefuses(t, s, "count", "beta"), "NO-GO memory beta", "3 MiB free", "MiB needed")
	s.Refuses(t, errs.Refused, []string{"count", "beta", "3 MiB free", "MiB needed"}, "migrate", "count", "--to", "beta")
	s.Refuses(t, errs.Refused, []string{"count", "beta", "3 MiB free", "MiB needed"}, "migrate", "count", "--to", "anywhere")
	s.NothingLeft(t)
	if is := s.Workload(t, "count"); is.Status.Pid != pid || is.Status.State != workload.Running || is.Owner != "alpha" {
		t.Errorf("the workload had pid %d on alpha and is %s with pid %d on %s", pid, is.Status.State, is.Status.Pid, is.Owner)
	}
	counts(t, s.Alpha)
}

// restartWith adds a line to the configuration of beta's worker until the test ends, and starts the worker anew.
func restartWith(t *testing.T, s *fixture.Cluster, more string) {
	t.Helper()
	config := s.Beta.Path("/etc/drover/worker.yaml")
	text, err := os.ReadFile(config)
	if err != nil {
		t.Fatal(err)
	}
	fixture.Check(t, os.WriteFile(config, slices.Concat(text, []byte("\n"+more+"\n")), 0o600))
	t.Cleanup(func() { fixture.Check(t, os.WriteFile(config, text, 0o600)) })
	fixture.Check(t, s.Beta.Restart(t.Context()))
}

// storeWithoutRoomGoesToADisk gives beta's worker less memory for stores than the tree has, and then a disk.
func storeWithoutRoomGoesToADisk(t *testing.T, s *fixture.Cluster) {
	startCounting(t, s)
	limited := func() bool {
		h := s.Host(t, "beta")
		return h.State == "up" && h.Facts.Stores != nil && h.Facts.Stores.Memory == 100<<10
	}
	restartWith(t, s, "store_memory: 100KiB")
	hosttest.Eventually(t, "beta is up with its limit", limited)
	s.Remember(t)
	finds(t, doctorRefuses(t, s, "count", "beta"), "NO-GO memory beta", "store_spill")
	s.Refuses(t, errs.Refused, []string{"count", "beta", "store"}, "migrate", "count", "--to", "beta")
	s.NothingLeft(t)

	restartWith(t, s, "store_spill: /var/lib/drover/stores")
	hosttest.Eventually(t, "beta is up with its disk", limited)
	awaitGo(t, s, "count", "beta")
	s.Do(t, "migrate", "count", "--to", "beta")
	counts(t, s.Beta)
	if said := s.Beta.Daemon.Log(); !strings.Contains(said, "part of the store is on a disk") {
		t.Errorf("nothing of it went to the disk:\n%s", said)
	}
	if left, err := os.ReadDir(s.Beta.Path("/var/lib/drover/stores")); err != nil || len(left) > 0 {
		t.Errorf("left on the disk: %v, %v", left, err)
	}
	s.Do(t, "migrate", "count", "--to", "alpha") // which has no limit
	counts(t, s.Alpha)
}

// whatIsKeptMakesRoom: beta has room for one store; what it keeps of a tree that has left is there until
// another one comes.
func whatIsKeptMakesRoom(t *testing.T, s *fixture.Cluster) {
	for _, name := range []string{"first", "second"} {
		s.Do(t, "run", name, "--host", "alpha", "--", "sh", "-c", "x=$(head -c 20000000 /dev/urandom | base64 -w0); echo ${#x}; sleep infinity")
		awaitOutput(t, s, name, "26666668")
	}
	restartWith(t, s, "store_memory: 40MiB")
	beta := func() workerapi.HostFacts { return s.Host(t, "beta").Facts }
	// A tree that has just made its memory may still be known for more than it has: the doctor says when it fits.
	s.AwaitHost(t, "beta", "beta is up with its limit", func(h api.Host) bool { return h.Facts.Stores != nil && h.Facts.Stores.Memory == 40<<20 })
	awaitGo(t, s, "first", "beta")
	awaitGo(t, s, "second", "beta")
	keeps := func(workload string) func() bool {
		return func() bool {
			k := beta().Kept
			return workload == "" && len(k) == 0 || len(k) == 1 && k[0].Workload == workload && k[0].Bytes > 24<<20
		}
	}
	for _, to := range []string{"beta", "alpha"} {
		s.Do(t, "migrate", "first", "--to", to)
	}
	hosttest.Eventually(t, "beta says what it keeps", keeps("first"))
	if shown := s.Do(t, "show", "host/beta"); !strings.Contains(shown, "of first, until") {
		t.Errorf("beta is shown as\n%s", shown)
	}
	s.Do(t, "migrate", "second", "--to", "beta")
	hosttest.Eventually(t, "beta keeps nothing", keeps(""))
	s.Do(t, "migrate", "second", "--to", "alpha")
	hosttest.Eventually(t, "beta keeps the other one", keeps("second"))
	for _, name := range []string{"first", "second"} {
		s.Do(t, "rm", "--force", name)
	}
	hosttest.Eventually(t, "beta keeps nothing of what is no more", keeps(""))
}
