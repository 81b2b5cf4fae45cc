package jobs

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestAnotherEntryWithTheSameProgramIsNoRunOfAJob(t *testing.T) {
	const daemon = "env echo; read -r line"
	fake := filepath.Join(t.TempDir(), "cron")
	cmd := exec.Command(fake, "-c", `/bin/sh -c "$0"; true`, daemon)
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := cmp.Or(inErr, outErr, os.Symlink("/bin/sh", fake), cmd.Start()); err != nil {
		t.Fatal(err)
	}
	defer func() { in.Close(); _ = cmd.Wait() }()
	if _, err := out.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	for command, want := range map[string]int{daemon: 1, daemon + "%input": 1, "env /opt/db/report": 0} {
		if got, err := Running(t.Context(), []Job{{File: systemCrontab, Command: command}}); err != nil || len(got.Jobs) != want {
			t.Errorf("%s has %d runs: %v", command, len(got.Jobs), err)
		}
	}
}

func TestARunIsFoundAfterItsShellHasReplacedItself(t *testing.T) {
	const entry = "source /dev/null; env -i sh -c 'echo; exec cat'"
	fake := filepath.Join(t.TempDir(), "cron")
	cmd := exec.Command(fake, "-c", `/bin/bash -c "$0"; true`, entry)
	in, inErr := cmd.StdinPipe()
	out, outErr := cmd.StdoutPipe()
	if err := cmp.Or(inErr, outErr, os.Symlink("/bin/sh", fake), cmd.Start()); err != nil {
		t.Fatal(err)
	}
	defer func() { in.Close(); _ = cmd.Wait() }()
	if _, err := out.Read(make([]byte, 1)); err != nil {
		t.Fatal(err)
	}
	job := Job{File: systemCrontab, Schedule: "* * * * *", User: "root", Command: "source /etc/default/till; till-import"}
	if got, err := Running(t.Context(), []Job{job}); err != nil || len(got.Jobs) != 1 {
		t.Errorf("%d runs: %v", len(got.Jobs), err)
	}
}

func TestWhoseRunAProcessOfCronMayBe(t *testing.T) {
	three := time.Date(2030, 1, 2, 3, 0, 1, 0, time.Local)
	job := Job{Schedule: "0 3 * * *", User: "till", Command: ". /etc/till; nice /opt/import --all"}
	script := Job{File: "/etc/cron.daily/till", Script: "#!/bin/sh", User: "root"}
	all := []Job{
		job, script, {File: "/etc/cron.daily/other", Script: "#!/bin/sh", User: "root"},
		{Schedule: "* * * * *", User: "till", Command: "cd /opt; ./watch --forever >/dev/null"},
		{Schedule: "@reboot", User: "till", Command: "/opt/daemon"},
	}
	parts := []string{"run-parts", "--report", "/etc/cron.daily"}
	for _, c := range []struct {
		what string
		run  cronRun
		of   Job
		want bool
	}{
		{"its shell", cronRun{args: []string{"sh", "-c", gateCommand("till") + " " + job.Command}}, job, true},
		{"its script, after the clock was set", cronRun{args: strings.Fields("/bin/sh /opt/import --all")}, job, true},
		{"what its script has become", cronRun{args: []string{"psql"}, began: three, user: "till"}, job, true},
		{"the same in another minute", cronRun{args: []string{"psql"}, began: three.Add(time.Minute), user: "till"}, job, false},
		{"the same of another user", cronRun{args: []string{"psql"}, began: three, user: "root"}, job, false},
		{"another entry of that minute", cronRun{args: []string{"./watch", "--forever"}, began: three, user: "till"}, job, false},
		{"a daemon since a boot in that minute", cronRun{args: []string{"/opt/daemon"}, began: three, atBoot: true}, job, false},
		{"what a daily script has become", cronRun{args: []string{"psql"}, parts: parts}, script, true},
		{"another daily script", cronRun{args: []string{"/bin/sh", "/etc/cron.daily/other"}, parts: parts}, script, false},
	} {
		if got := c.run.mayBeOf(c.of, all); got != c.want {
			t.Errorf("%s: %t", c.what, got)
		}
	}
}
