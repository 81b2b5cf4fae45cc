package hosttest

import (
	"regexp"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"drover/testenv/built"
	"drover/testenv/host"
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

func TestEvidenceHasTheLogsOfAHostThatIsDown(t *testing.T) {
	bed := Bed(t, "alpha")
	beta, err := bed.Host(t.Context(), "beta", host.Options{Address: "10.77.0.2/24", Systemd: true})
	if err != nil {
		t.Fatal(err)
	}
	Run(t, beta, "sh", "-ec", "echo last words >/var/log/some.log; systemd-cat echo famous ones; journalctl --flush; journalctl --sync")
	Eventually(t, "the journal has the line", func() bool { return strings.Contains(journal(bed, beta), "famous ones") })
	if err := beta.Kill(t.Context()); err != nil {
		t.Fatal(err)
	}
	said := evidence(bed)
	for _, want := range []string{"--- beta:/var/log/some.log\nlast words", "famous ones"} {
		if !strings.Contains(said, want) {
			t.Errorf("%q is not in\n%s", want, said)
		}
	}
}
