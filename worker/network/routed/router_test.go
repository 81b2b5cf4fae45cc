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
		r := &Router{store: newViewStore(dir, slog.New(slog.DiscardHandler))}
		r.view.Version = routes.Version{Line: 1, Count: 7}
		go r.store.run(t.Context(), r.encodeView)
		r.store.markDirty()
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
		b, err := os.ReadFile(r.store.file)
		if err != nil || json.Unmarshal(b, &s) != nil || s.View.Version != r.view.Version {
			t.Errorf("the file has %q: %v", b, err)
		}
	})
}
