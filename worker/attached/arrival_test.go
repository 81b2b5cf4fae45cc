package attached

import (
	"log/slog"
	"os"
	"path/filepath"
	"testing"

	"drover/worker/jobs"
	"drover/worker/records"
	"drover/worker/resources"
)

func TestAHostsOwnCronScriptIsSetAsideForOneThatArrives(t *testing.T) {
	const own, earlier, arriving = "#!/bin/sh\ntar c /home\n", "#!/bin/sh\npg_dump shop\n", "#!/bin/sh\npg_dumpall\n"
	for has, want := range map[string]string{own: own, earlier: "", arriving: ""} {
		store, err := records.OpenStore(t.TempDir())
		if err != nil {
			t.Fatal(err)
		}
		file := filepath.Join(t.TempDir(), "backup")
		if err := os.WriteFile(file, []byte(has), 0o700); err != nil {
			t.Fatal(err)
		}
		c := New(&resources.Host{Store: store, Asides: resources.NewAsides(store.Dir()), Log: slog.Default()}, "now")
		err = c.change("db", func(s *state) error {
			s.Jobs = []jobs.Job{{File: file, Command: file, Script: earlier}}
			s.Arrival = &arrival{Jobs: []jobs.Job{{File: file, Command: file, Script: arriving}}}
			return c.completeLocked(t.Context(), s)
		})
		var kept []byte
		if all, _ := c.here.Asides.List(); len(all) > 0 {
			kept, _ = os.ReadFile(all[0].Path + file)
		}
		if err != nil || string(kept) != want {
			t.Errorf("of %q, %q is set aside: %v", has, kept, err)
		}
	}
}
