package volumes

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"drover/internal/model/workload"
)

func TestRescuedFilesOutlastTheirVolume(t *testing.T) {
	for _, kind := range []string{"directory", "mount point", "file"} {
		g := newGround(t)
		g.write("log")
		v, err := Incoming(workload.Volume{Host: g.host}, nil)
		switch kind {
		case "mount point":
			err = v.StayWithin()
		case "file":
			v, err = IncomingFile(workload.Volume{Host: filepath.Join(g.host, "log")})
		}
		if err := errors.Join(err, v.Receive(), os.WriteFile(filepath.Join(g.host, "log"), []byte("new"), 0o600)); err != nil {
			t.Fatal(err)
		}
		to := v.RescuePath()
		if err := errors.Join(v.Rescue(to), v.PutBack()); err != nil {
			t.Fatal(err)
		}
		rescued, _ := os.ReadFile(filepath.Join(to, "log"))
		if own, err := os.ReadFile(filepath.Join(g.host, "log")); err != nil || string(own) == "new" || string(rescued) != "new" {
			t.Errorf("a %s has left (%v):\n%s", kind, err, g.tree())
		}
	}
}
