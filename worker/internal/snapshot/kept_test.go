package snapshot

import (
	"bytes"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"drover/internal/atrest"
	"drover/testenv/release/kept"
	workerapi "drover/worker/api"
	"drover/worker/internal/files"
	"drover/worker/internal/snapshot/points"
)

func TestTheCheckpointsOfEveryReleaseOpenWhole(t *testing.T) {
	kept.Each(t, "checkpoint", func(t *testing.T, dir string) {
		path := filepath.Join(dir, "var/tmp/checkpoint")
		d, m, err := Open(t.Context(), path, nil)
		if err != nil {
			t.Fatal(err)
		}
		defer d.Close()
		kept.SameAsFile(t, m, filepath.Join(path, manifestFile))
		if m.Format > 1 {
			hasNote(t, d, "first\n")
		}
	})
}

// hasNote fails the test unless the first volume of a checkpoint has that text behind its link.
func hasNote(t *testing.T, d *Dir, want string) {
	t.Helper()
	f, err := d.root.Open(filepath.Join(points.CopyPath(0), "link"))
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	note := atrest.Open(f, d.key)
	size, err := note.Size()
	if err != nil {
		t.Fatal(err)
	}
	if got, err := io.ReadAll(io.NewSectionReader(note, 0, size)); err != nil || string(got) != want {
		t.Errorf("the volume in %s has %q, want %q: %v", d.Path(), got, want, err)
	}
}

// The newest point is a base and a log, in which a file and the memory change. The oldest is a copy of its own.
func TestTheRestorePointsOfEveryReleaseOpenWhole(t *testing.T) {
	type keys struct {
		Workloads map[string]struct {
			Key atrest.Secret `json:"points_key"`
		}
	}
	for _, archive := range []string{"points", "plain-points"} {
		t.Run(archive, func(t *testing.T) {
			kept.Each(t, archive, func(t *testing.T, dir string) {
				var secret atrest.Secret
				if archive == "points" {
					secret = kept.JSON[keys](t, kept.Beside(t, "coordinator"), "record.json").Workloads["guarded"].Key
				}
				s, err := points.OpenStore(filepath.Join(dir, "var/lib/drover/points"), slog.New(slog.NewTextHandler(t.Output(), nil)))
				if err != nil {
					t.Fatal(err)
				}
				defer s.Close()
				got, want := s.Points("guarded"), kept.JSON[struct{ Points []workerapi.Point }](t, dir, "points.json").Points
				same := func(a, b workerapi.Point) bool { return a.Compare(b) == 0 && a.Source == b.Source }
				if len(got) < 2 || !slices.EqualFunc(got, want, same) {
					t.Fatalf("the points are %+v, and the release listed %+v", got, want)
				}
				newest, oldest := memoryOfPoint(t, s, got[0], secret, "second\n"), memoryOfPoint(t, s, got[len(got)-1], secret, "first\n")
				argv := []byte("still\x00remembered\x00")
				if !bytes.Contains(newest, argv) || !bytes.Contains(oldest, argv) || bytes.Equal(newest, oldest) {
					t.Errorf("the memory of %d and %d bytes lacks the tree's arguments, or has not changed", len(oldest), len(newest))
				}
			})
		})
	}
}

// memoryOfPoint opens a point as a recovery does, checks its volume's note, and returns the pages that CRIU would get.
func memoryOfPoint(t *testing.T, s *points.Store, p workerapi.Point, secret atrest.Secret, note string) (pages []byte) {
	t.Helper()
	at, release, err := s.Use(p.Dir, secret)
	if err != nil {
		t.Fatal(err)
	}
	defer release()
	d, m, err := Open(t.Context(), at, secret)
	if err != nil {
		t.Fatal(err)
	}
	defer d.Close()
	if (d.key == nil) != (secret == nil) {
		t.Errorf("the point in %s is encrypted: %t", at, d.key != nil)
	}
	kept.SameAsFile(t, m, filepath.Join(files.Through(d.images().File), manifestFile))
	hasNote(t, d, note)
	out := t.TempDir()
	if err := (points.Kept{Dir: at, Key: d.key, Parts: m.Memory}).Assemble(files.Through(d.images().File), out, false); err != nil {
		t.Fatal(err)
	}
	files, _ := filepath.Glob(filepath.Join(out, "pages-*.img"))
	for _, file := range files {
		more, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		pages = append(pages, more...)
	}
	return pages
}
