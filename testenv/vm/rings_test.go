package vm_test

import (
	"bufio"
	"fmt"
	"testing"
	"time"

	"drover/testenv/internal/fixture"
)

// anIdleRingMoves moves a server whose io_uring must count each line that it answers. Its point passes a trial.
func anIdleRingMoves(t *testing.T, s *site) {
	const address = "10.77.0.59"
	s.Do(t, "run", "counter", "--host", "alpha", "--io-uring", "--address", address+"/24", "--", "ledger", "--ring", "counter", ":7000", "--memory")
	conn := fixture.Dial(t, s.Coordinators[0].Host, address+":7000")
	answers := bufio.NewReader(conn)
	counts := func(where string) {
		t.Helper()
		fixture.Check(t, conn.SetDeadline(time.Now().Add(time.Minute))) // only against a hang
		for range 3 {
			fmt.Fprintln(conn, where)
			if said, err := answers.ReadString('\n'); said != where+"\n" {
				t.Fatalf("on %s it answers %q: %v\n%s", where, said, err, s.Logs(t, "counter", 5))
			}
		}
	}
	counts("alpha")
	for _, to := range []string{"beta", "alpha"} {
		s.move(t, "counter", to)
		counts(to)
	}
	s.Do(t, "protect", "counter", "--every", "1h")
	counts("alpha")
	s.Do(t, "rm", "--force", "counter")
}
