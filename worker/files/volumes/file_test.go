package volumes

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"drover/internal/model/workload"
)

func TestAFileHasItsRotatedLogsAndItsJournals(t *testing.T) {
	for name, want := range map[string]bool{
		"a.log": true, "a.log.1": true, "a.log.12.gz": true, "a.log-20260101.zst": true, "a.log.2026-01-01": true, "a.log-wal": true,
		"a.log2": false, "a.log-1": false, "a.log.bak": false, "a.log.8080": false, "b.a.log": false, "a.log.1/x": false, "a": false,
	} {
		if InFamily("a.log", name) != want {
			t.Errorf("%s belongs to a.log: %t", name, !want)
		}
	}
}

func TestWhatASingleFileReplacesComesBackAfterAnyCrash(t *testing.T) {
	for _, had := range [][]string{{"other"}, {"other", "log", "log.1", "log.2/deep"}, {"log.1", asideName + "-log/log"}} {
		for coming, came := 0, false; !came; coming++ {
			for leaving, left := 0, false; !left; leaving++ {
				g := newGround(t)
				g.write(had...)
				was := g.tree()
				v, err := IncomingFile(workload.Volume{Host: filepath.Join(g.host, "log")})
				if err != nil {
					t.Fatal(err)
				}
				if came = until(coming, func() { err = v.Receive() }); came {
					if _, missing := os.Lstat(filepath.Join(g.host, "log.1")); err != nil || missing == nil {
						t.Fatalf("%v: the host's file is in the way: %v", had, err)
					}
					g.write("log", "log.3.gz")
				}
				left = until(leaving, func() { _ = v.PutBack() })
				if err := v.PutBack(); err != nil || g.tree() != was {
					t.Fatalf("%v, with crashes at %d and %d: %v\n%s\nwas\n%s", had, coming, leaving, err, g.tree(), was)
				}
			}
		}
	}
}

func TestASingleFileArrivesInADirectoryThatIsALink(t *testing.T) {
	g := newGround(t)
	g.write("other", "log")
	if err := os.Symlink(g.host, g.host+"-link"); err != nil {
		t.Fatal(err)
	}
	v, err := IncomingFile(workload.Volume{Host: g.host + "-link/log"})
	if err := errors.Join(err, v.Receive(), v.MakeFile(), v.Sync(), v.PutBack()); err != nil {
		t.Fatal(err)
	}
	if names, err := namesIn(g.host); len(names) != 2 {
		t.Errorf("it has left %v: %v", names, err)
	}
}

func TestAFileThatAppearsBeforeAnArrivalIsKept(t *testing.T) {
	g := newGround(t)
	g.write("other")
	v, err := IncomingFile(workload.Volume{Host: filepath.Join(g.host, "log")})
	if err != nil {
		t.Fatal(err)
	}
	g.write("log")
	if was := g.tree(); v.Receive() == nil || v.PutBack() != nil || g.tree() != was {
		t.Errorf("it was received, or has left:\n%s", g.tree())
	}
}

func TestNoVolumeReplacesWhatMakesAHost(t *testing.T) {
	for path, refused := range map[string]bool{
		"/etc": true, "/run": true, "/etc/passwd": true, "/etc/systemd/system/a.service.d": true, "/etc/nginx": false, "/etc/passwd.d": false,
	} {
		if err := MayReplace(path); (err != nil) != refused {
			t.Errorf("%s: %v", path, err)
		}
	}
}
