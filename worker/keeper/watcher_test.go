package keeper

import (
	"log/slog"
	"os/exec"
	"path/filepath"
	"testing"
)

func TestAnExitIsSeenAlthoughTheStateCannotBeWritten(t *testing.T) {
	w, err := newWatcher(Dir(filepath.Join(t.TempDir(), "missing")), slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	root := exec.CommandContext(t.Context(), "sh", "-c", "exit 3")
	if err := root.Start(); err != nil {
		t.Fatal(err)
	}
	defer root.Wait() // the watcher has reaped it by then
	if err := w.watch(root.Process.Pid, 0); err == nil {
		t.Error("the state was written")
	}
	_, ended := w.State()
	<-ended
	if s, _ := w.State(); !s.Exited || s.Code != 3 {
		t.Errorf("got %s", s)
	}
}
