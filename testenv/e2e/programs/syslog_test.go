package programs

import (
	"fmt"
	"strings"
	"testing"

	"drover/internal/model/workload"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// syslogs keeps one connection to /dev/log, as libc does, and numbers its messages. At SIGTERM it sends more of them
// than a socket queues, and exits at once.
const syslogs = `import itertools, os, signal, syslog, time
def end(*_):
    for n in range(600):
        syslog.syslog("last words %d" % n)
    os._exit(0)
signal.signal(signal.SIGTERM, end)
for n in itertools.count():
    syslog.syslog("message %d" % n)
    time.sleep(0.05)
`

// syslogMessagesAreInTheOutput needs hosts without a journal.
func syslogMessagesAreInTheOutput(t *testing.T, s *fixture.Cluster) {
	s.Do(t, "run", "logs", "--host", "alpha", "--user", "1000", "--", "python3", "-c", syslogs)
	goesOn := func(when string) {
		t.Helper()
		messages := func() (n int) {
			for line := range strings.Lines(stream(t, s, "logs", "stderr")) {
				if !strings.HasSuffix(line, fmt.Sprintf(": message %d\n", n)) {
					t.Fatalf("%s, line %d is %q", when, n, line)
				}
				n++
			}
			return n
		}
		before := messages()
		hosttest.Eventually(t, "messages arrive "+when, func() bool { return messages() > before+1 })
	}
	goesOn("after the start")
	s.Move(t, "logs", "beta")
	goesOn("after a move")
	s.Do(t, "checkpoint", "logs", "--dir", "/var/tmp/logs", "--final-state", "dead")
	s.Do(t, "restore", "logs", "--dir", "/var/tmp/logs", "--host", "beta")
	goesOn("after a restore")
	s.Do(t, "protect", "logs", "--every", "1h")
	s.Do(t, "stop", "logs")
	s.AwaitState(t, "logs", workload.Exited)
	if n := strings.Count(output(t, s, "logs"), "last words"); n != 600 {
		t.Errorf("%d of its last 600 messages are there", n)
	}
	s.Do(t, "recover", "logs")
	goesOn("after a recovery")
	s.Do(t, "rm", "--force", "logs")
	on(t, s.Beta, "rm -r /var/tmp/logs")
}
