package hosttest

import (
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"drover/testenv/built"
)

func TestEvidenceSaysWhereAHostsProcessesWait(t *testing.T) {
	bed := Bed(t, "alpha")
	alpha := bed.Hosts()[0]
	Install(t, built.Drover, "/usr/local/bin/drover", alpha)
	dev := Start(t, alpha, "dev", "/usr/local/bin/drover", "dev")
	if err := Start(t, alpha, "stuck", "sleep", "1000").Signal(unix.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	Eventually(t, "sleep has stopped, and drover runs", func() bool { return strings.Contains(threads(alpha), "T (stopped)") && dev.Log() != "" })
	said := evidence(bed)
	for _, want := range []string{
		`--- alpha:/var/log/dev.log\n`,
		`sleep: pids \d+ \d+.*\n +1 × T \(stopped\) in \w+ < \w+`,
		`the goroutines of \d+, /usr/local/bin/drover dev.*\n(.*\n)*? +\d+ × .* < cmd/drover/main.go:\d+`,
	} {
		if !regexp.MustCompile(want).MatchString(said) {
			t.Errorf("nothing matches %s in\n%s", want, said)
		}
	}
}
