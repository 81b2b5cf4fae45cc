package probe

import (
	"context"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"drover/testenv/host/hosttest"
	workerapi "drover/worker/api"
)

func TestAProbeCommandThatHangsIsKilled(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	file, asked := filepath.Join(t.TempDir(), "pid"), make(chan error, 1)
	go func() {
		hangs := workerapi.Probe{Command: []string{"sh", "-c", `echo $$ >"$0"; exec sleep 600`, file}}
		_, err := Tree{Pid: os.Getpid()}.askOnce(ctx, hangs)
		asked <- err
	}()
	var pid []byte
	hosttest.Eventually(t, "the command runs", func() bool { pid, _ = os.ReadFile(file); return len(pid) > 0 })
	cancel()
	hosttest.Eventually(t, "the command is dead", func() bool {
		_, err := os.Readlink("/proc/" + strings.TrimSpace(string(pid)) + "/exe")
		return err != nil
	})
	if <-asked == nil {
		t.Error("the probe passed")
	}
}
