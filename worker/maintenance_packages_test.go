package worker

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"drover/worker/api"
)

// database returns a status file of dpkg's, from each package's name, state and version.
func database(packages ...string) (text string) {
	for _, p := range packages {
		w := strings.Fields(p)
		text += fmt.Sprintf("Package: %s\nStatus: install ok %s\nVersion: %s\nArchitecture: all\nMaintainer: x\nDescription: x\n\n", w[0], w[1], w[2])
	}
	return text
}

func TestACommandTellsWhichPackagesItHasChanged(t *testing.T) {
	r := worker(t.TempDir(), "1")
	r.Dpkg = t.TempDir()
	write := func(name string, packages ...string) {
		if err := os.WriteFile(filepath.Join(r.Dpkg, name), []byte(database(packages...)), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	write("status", "libc6 installed 2.41-1", "same installed 1", "old installed 3")
	write("next", "libc6 installed 2.41-2", "same installed 1", "old config-files 3", "new installed 1:4")
	o := api.CommandOrder{ID: "a", Boot: "1", Command: "cd " + r.Dpkg + " && cp next status"}
	var many []string
	for i := range 500 {
		many = append(many, fmt.Sprint("package-", i, " installed 1"))
	}
	for range 2 {
		if st := finish(t, r, o); st.Patched != "libc6 2.41-1 2.41-2\nnew - 1:4\nold 3 -\n" || st.Packages != 3 {
			t.Errorf("%+v", st)
		}
		write("status", many...) // by somebody else
	}
	o.ID = "b"
	if st := finish(t, r, o); len(st.Patched) > api.MaxCommandOutput || !strings.HasSuffix(st.Patched, " 1 -\n") || st.Packages != 503 {
		t.Errorf("%+v", st)
	}
}
