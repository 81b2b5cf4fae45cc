package programs

import (
	"fmt"
	"strings"
	"testing"

	"drover/internal/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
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

func TestSyslogMessagesAreInAWorkloadsOutputWhereverItRuns(t *testing.T) {
	s := newStageOf(t, cluster.Options{With: []string{"python"}}) // its hosts have no journal
	s.do(t, "run", "logs", "--host", "alpha", "--user", "1000", "--", "python3", "-c", syslogs)
	goesOn := func(when string) {
		t.Helper()
		messages := func() (n int) {
			for line := range strings.Lines(s.do(t, "logs", "logs", "--stream", "stderr")) {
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
	s.move(t, "logs", "beta")
	goesOn("after a move")
	s.do(t, "checkpoint", "logs", "--dir", "/var/tmp/logs", "--final-state", "dead")
	s.do(t, "restore", "logs", "--dir", "/var/tmp/logs", "--host", "beta")
	goesOn("after a restore")
	s.do(t, "protect", "logs", "--every", "1h")
	s.do(t, "stop", "logs")
	s.awaitState(t, "logs", workload.Exited)
	if n := strings.Count(s.do(t, "logs", "logs"), "last words"); n != 600 {
		t.Errorf("%d of its last 600 messages are there", n)
	}
	s.do(t, "recover", "logs")
	goesOn("after a recovery")
}
