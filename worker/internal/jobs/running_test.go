package jobs

import (
	"cmp"
	"os"
	"os/exec"
	"path/filepath"
	"testing"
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
		if got, err := Running(t.Context(), []Job{{File: systemCrontab, Command: command}}); err != nil || len(got) != want {
			t.Errorf("%s has %d runs: %v", command, len(got), err)
		}
	}
}
