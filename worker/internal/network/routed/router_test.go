package routed

import (
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"

	"drover/internal/model/routes"
	"drover/internal/wait"
)

func TestRoutesAreStoredOnceTheDiskTakesThem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dir := filepath.Join(t.TempDir(), "state")
		if err := os.WriteFile(dir, nil, 0o600); err != nil { // nothing can be written below a file
			t.Fatal(err)
		}
		r := &Router{cfg: Config{StateDir: dir, Log: slog.New(slog.DiscardHandler)}, dirty: make(chan struct{}, 1)}
		r.view.Version = routes.Version{Line: 1, Count: 7}
		go r.keepSaved(t.Context())
		nudge(r.dirty)
		wait.For(2 * tidyEvery)
		synctest.Wait()

		if err := os.Remove(dir); err != nil {
			t.Fatal(err)
		}
		if err := os.Mkdir(dir, 0o700); err != nil {
			t.Fatal(err)
		}
		wait.For(tidyEvery)
		synctest.Wait()
		var s stored
		b, err := os.ReadFile(r.file())
		if err != nil || json.Unmarshal(b, &s) != nil || s.View.Version != r.view.Version {
			t.Errorf("the file has %q: %v", b, err)
		}
	})
}
