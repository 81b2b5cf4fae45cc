package programs

import (
	"bufio"
	"io"
	"net/http"
	"strconv"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// TestACopyThatIsLeftFenced moves a tree that serves at an address of its own, leaves its source stopped, and tries what an
// operator may do about that: it can be gone back to only when the other one has ended, and it can be removed without a trace.
func TestACopyThatIsLeftFenced(t *testing.T) {
	s := newCluster(t, "counter", "httpd")
	inTurn(t, s, []subtest{
		{"it is continued only by force and once the owner's has ended", goBackToCopy},
		{"it is removed and the workload lives on", removeCopy},
		{"it is removed with the workload", removeAll},
		{"what it leaves in its host's network is removed", removeCopyOfHost},
		{"its newest files outlive a refused restore and its removal", keepNewestFiles},
		{"its owner's host is taken for dead, and comes back", goBackFromCutHost},
	})
	// These two do not leave beta as it was.
	if !t.Failed() && t.Run("its owner's host is gone for good", func(t *testing.T) { goBackFromDeadHost(t, s) }) {
		t.Run("what lived on a dead host begins anew elsewhere", func(t *testing.T) { beginAnewFromDeadHost(t, s) })
	}
}

// serveAndLeave has httpd serve on beta, with its copy left on alpha.
func serveAndLeave(t *testing.T, s *fixture.Cluster) {
	t.Helper()
	s.Do(t, "run", "web", "--host", "alpha", "--address", "10.77.0.60/24", "--", "httpd", "-listen", "10.77.0.60:8080")
	fixture.Dial(t, s.Client, "10.77.0.60:8080")
	s.Move(t, "web", "beta", "--source-final-state", "stopped")
	s.AwaitWorkload(t, "web", "the copy is shown", func(w api.Workload) bool {
		return len(w.Copies) == 1 && w.Copies[0].Host == "alpha" && w.Copies[0].State == workload.Fenced
	})
	serves(t, s, "beta")
}

// serves fails unless the web workload is that host's, answers there, and stands still anywhere else.
func serves(t *testing.T, s *fixture.Cluster, owner string) {
	t.Helper()
	if w := s.AwaitState(t, "web", workload.Running); w.Owner != owner {
		t.Errorf("it is on %s, not on %s", w.Owner, owner)
	}
	fixture.Dial(t, s.Client, "10.77.0.60:8080")
	for _, m := range s.Workers {
		for process, state := range processStates(t, m, "httpd") {
			if (state == "T") == (m.Name == owner) {
				t.Errorf("on %s %s is in state %s; the owner is %s", m.Name, process, state, owner)
			}
		}
	}
}

func goBackToCopy(t *testing.T, s *fixture.Cluster) {
	serveAndLeave(t, s)
	s.Refuses(t, errs.Refused, []string{"web", "alpha", "beta"}, "continue", "web", "--host", "alpha")
	s.Refuses(t, errs.Refused, []string{"web", "running", "beta"}, "continue", "web", "--host", "alpha", "--force")
	s.Refuses(t, errs.Refused, []string{"web", "running", "beta"}, "continue", "web", "--host", "alpha", "--force", "--off", "beta")
	s.Refuses(t, errs.NotFound, []string{"omega"}, "continue", "web", "--host", "omega", "--force")
	serves(t, s, "beta")

	s.Do(t, "stop", "web")
	s.Refuses(t, errs.Refused, []string{"web", "alpha"}, "continue", "web", "--host", "alpha")
	for range 2 { // the second changes nothing
		s.Do(t, "continue", "web", "--host", "alpha", "--force")
		serves(t, s, "alpha")
	}
	s.Do(t, "rm", "web", "--host", "beta") // what has ended there
	s.Do(t, "rm", "--force", "web")
}

func removeCopy(t *testing.T, s *fixture.Cluster) {
	serveAndLeave(t, s)
	s.Refuses(t, errs.Conflict, []string{"web", "alpha", "fenced"}, "rm", "web")
	s.Do(t, "rm", "web", "--host", "alpha")
	s.Refuses(t, errs.NotFound, []string{"web", "alpha"}, "rm", "web", "--host", "alpha")
	serves(t, s, "beta")
	if left := processStates(t, s.Alpha, "httpd"); len(left) != 0 {
		t.Errorf("alpha still has %v", left)
	}
	s.Move(t, "web", "alpha") // nothing is in its way there
	serves(t, s, "alpha")
	s.Do(t, "rm", "--force", "web")
}

func removeAll(t *testing.T, s *fixture.Cluster) {
	serveAndLeave(t, s)
	s.Do(t, "stop", "web")
	s.Refuses(t, errs.Conflict, []string{"web", "alpha"}, "rm", "web", "--host", "alpha") // it may be the last one
	s.Do(t, "rm", "--force", "web")
}

// keepNewestFiles has a workload end on beta, where its newest files are, and asks alpha in vain to go on from an older checkpoint, which is damaged.
func keepNewestFiles(t *testing.T, s *fixture.Cluster) {
	s.Do(t, "run", "notes", "--host", "alpha", "--volume", "/srv/notes:/srv/notes", "--", "sh", "-c", "exec >/srv/notes/log; while sleep 0.1; do echo a note; done")
	s.Do(t, "checkpoint", "notes", "--dir", "/var/tmp/notes")
	s.Move(t, "notes", "beta")
	s.Do(t, "stop", "notes", "--signal", "KILL")
	hosttest.Run(t, s.Alpha.Host, "rm", "/var/tmp/notes/pstree.img")
	s.Refuses(t, errs.Refused, []string{"notes", "alpha"}, "restore", "notes", "--host", "alpha", "--dir", "/var/tmp/notes")
	if w := s.Workload(t, "notes"); w.Owner != "beta" || w.Status.State != workload.Exited || w.Status.Signal != 9 {
		t.Errorf("after a refused restore it is %s on %s, signal %d", w.Status.State, w.Owner, w.Status.Signal)
	}
	if out := s.Do(t, "rm", "notes"); !strings.Contains(out, "its files stay on beta in /srv/notes") {
		t.Errorf("it says %q", out)
	}
	hosttest.Run(t, s.Beta.Host, "test", "-s", "/srv/notes/log")
	hosttest.Run(t, s.Beta.Host, "rm", "-r", "/srv/notes")
	hosttest.Run(t, s.Alpha.Host, "rm", "-rf", "/var/tmp/notes", "/srv/notes")
}

// removeCopyOfHost adopts a server at an address of alpha's own, with a client connected: its dump locks that connection in the
// host's network, and the lock has to go with the copy.
func removeCopyOfHost(t *testing.T, s *fixture.Cluster) {
	link := strings.TrimSpace(hosttest.Run(t, s.Alpha.Host, "sh", "-c", "ip -o route show 10.77.0.0/24 | grep -o 'dev [^ ]*' | cut -d' ' -f2"))
	hosttest.Run(t, s.Alpha.Host, "ip", "address", "add", "10.77.0.61/24", "dev", link)
	d, err := s.Alpha.Start(t.Context(), "served", []string{"httpd", "-listen", "10.77.0.61:8080"})
	if err != nil {
		t.Fatal(err)
	}
	hosttest.Run(t, s.Beta.Host, "touch", "/var/log/served.log")
	s.Do(t, "adopt", "host-web", "--host", "alpha", "--pid", strconv.Itoa(d.Pid), "--address", "10.77.0.61/24")
	conn := fixture.Dial(t, s.Client, "10.77.0.61:8080")
	request := func() {
		t.Helper()
		if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: web\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		r, err := http.ReadResponse(bufio.NewReader(conn), nil)
		if err != nil {
			t.Fatalf("the server does not answer: %v", err)
		}
		defer r.Body.Close()
		if _, err := io.ReadAll(r.Body); err != nil || r.StatusCode != http.StatusOK {
			t.Fatalf("the server answers %s, %v", r.Status, err)
		}
	}
	request()
	s.Move(t, "host-web", "beta", "--source-final-state", "stopped")
	locks := func() string {
		return hosttest.Run(t, s.Alpha.Host, "sh", "-c", "nft list tables | grep CRIU- || true")
	}
	if locks() == "" {
		t.Error("the dump has left no lock: nothing is tried here")
	}
	request()
	s.Do(t, "rm", "host-web", "--host", "alpha")
	if left := locks(); left != "" {
		t.Errorf("of the copy's dump there is left: %s", left)
	}
	request() // without a lock nothing may answer for the connection in alpha
	s.Do(t, "rm", "--force", "host-web")
	hosttest.Run(t, s.Alpha.Host, "rm", "/var/log/served.log")
	hosttest.Run(t, s.Beta.Host, "rm", "-f", "/var/log/served.log")
}

// goBackFromDeadHost ends beta as a power cut does.
func goBackFromDeadHost(t *testing.T, s *fixture.Cluster) {
	serveAndLeave(t, s)
	powerOff(t, s.Beta)
	s.AwaitSilent(t, "beta")
	s.Refuses(t, errs.Refused, []string{"web", "beta"}, "continue", "web", "--host", "alpha", "--force")
	s.Refuses(t, errs.Refused, []string{"web", "beta"}, "continue", "web", "--host", "alpha", "--force", "--off", "alpha")
	s.Do(t, "continue", "web", "--host", "alpha", "--force", "--off", "beta")
	if w := s.AwaitState(t, "web", workload.Running); w.Owner != "alpha" {
		t.Errorf("it is on %s", w.Owner)
	}
	fixture.Dial(t, s.Client, "10.77.0.60:8080")
	s.Do(t, "rm", "--force", "web")
}

// goBackFromCutHost takes beta for dead, of which only the network had failed: its tree must stand still as soon as it is heard of again.
func goBackFromCutHost(t *testing.T, s *fixture.Cluster) {
	serveAndLeave(t, s)
	fixture.Check(t, s.Beta.Link().Cut())
	s.AwaitSilent(t, "beta")
	s.AwaitState(t, "web", workload.Silent)
	s.Do(t, "continue", "web", "--host", "alpha", "--force", "--off", "beta")
	fixture.Check(t, s.Beta.Link().Heal())
	s.AwaitWorkload(t, "web", "beta's tree is fenced", func(w api.Workload) bool {
		return len(w.Copies) == 1 && w.Copies[0].Host == "beta" && w.Copies[0].State == workload.Fenced
	})
	fixture.Dial(t, s.Client, "10.77.0.60:8080")
	s.Do(t, "rm", "--force", "web")
}

// beginAnewFromDeadHost removes beta, which is dead, with what it had.
func beginAnewFromDeadHost(t *testing.T, s *fixture.Cluster) {
	fixture.Check(t, s.Beta.Boot(t.Context()))
	fixture.Check(t, s.Beta.Restart(t.Context()))
	s.AwaitUp(t, "beta")
	s.Do(t, "run", "job", "--host", "beta", "--", "sleep", "1000")
	s.Refuses(t, errs.Refused, []string{"beta", "answers"}, "rm", "host/beta", "--off")
	powerOff(t, s.Beta)
	s.AwaitState(t, "job", workload.Silent)
	s.Refuses(t, errs.Unavailable, []string{"beta", "not known to be empty"}, "drain", "beta")
	s.Refuses(t, errs.Conflict, []string{"beta", "not heard of"}, "rm", "host/beta")
	s.Do(t, "rm", "host/beta", "--off")
	s.AwaitState(t, "job", workload.Lost)
	s.Do(t, "run", "job", "--host", "alpha", "--", "sleep", "1001")
	if w := s.AwaitState(t, "job", workload.Running); w.Owner != "alpha" || w.Epoch < 2 {
		t.Errorf("it is on %s at epoch %d", w.Owner, w.Epoch)
	}
	s.Do(t, "rm", "--force", "job")
}
