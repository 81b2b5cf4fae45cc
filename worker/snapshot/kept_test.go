package snapshot

import (
	"bytes"
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"drover/engine/image"
	"drover/internal/crypto/atrest"
	"drover/internal/crypto/keyring"
	"drover/internal/crypto/recoverykey"
	"drover/internal/linux/sysv"
	"drover/testenv/release/kept"
	workerapi "drover/worker/api"
	"drover/worker/files"
	"drover/worker/network/routed"
	"drover/worker/network/sockets"
	"drover/worker/points"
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

func TestEveryKindOfCheckpointOfEveryReleaseOpensWhole(t *testing.T) {
	kept.Each(t, "checkpoints", func(t *testing.T, dir string) {
		dir = filepath.Join(dir, "var/tmp/checkpoints")
		for _, name := range []string{"boxed", "cached", "hardened", "routed", "ruled", "sharer"} {
			d, m, err := Open(t.Context(), filepath.Join(dir, name), nil)
			if err != nil {
				t.Fatal(err)
			}
			d.Close()
			kept.SameAsFile(t, m, filepath.Join(dir, name, manifestFile))
		}
		confinement, err1 := image.ReadConfinement(dir + "/hardened")
		segments, err2 := sysv.Load(dir + "/sharer")
		cut, err3 := sockets.ReadCuts(dir + "/cached")
		blank, err4 := os.Create(dir + "/blank")
		if err := errors.Join(err1, err2, err3, err4, image.FillBlank(dir+"/cached", blank), blank.Close()); err != nil {
			t.Fatal(err)
		}
		kept.SameAsJSON(t, confinement, dir+"/hardened/drover-confinement.img")
		kept.SameAsJSON(t, segments, dir+"/sharer/drover-segments.img")
		kept.SameAsJSON(t, cut, dir+"/cached/drover-cut.img")
		if cache, err := os.ReadFile(blank.Name()); err != nil || len(cache) != 4096 || confinement.DenyWriteExec == 0 || len(segments) != 1 || len(cut) != 1 {
			t.Errorf("a cache of %d bytes, %+v, the segments %+v and the connections %+v: %v", len(cache), confinement, segments, cut, err)
		}
		const gateways = "routed/drover-doors.img"
		kept.SameAsJSON(t, kept.JSON[routed.Gateways](t, dir, gateways), filepath.Join(dir, gateways))
	})
}

func TestTheCheckpointsWithExtrasOfEveryReleaseOpenWhole(t *testing.T) {
	kept.Each(t, "extras", func(t *testing.T, dir string) {
		for _, name := range []string{"blog", "holder", "tended"} {
			path := filepath.Join(dir, "var/tmp/checkpoints", name)
			d, m, err := Open(t.Context(), path, nil)
			if err != nil {
				t.Fatal(err)
			}
			d.Close()
			kept.SameAsFile(t, m, filepath.Join(path, manifestFile))
		}
	})
}

// The workload has moved once. The last point of its first epoch stays, and one point is off-site.
func TestTheOlderAndOffsitePointsOfEveryReleaseOpenWhole(t *testing.T) {
	kept.Each(t, "history", func(t *testing.T, dir string) {
		secret := keyOf(t, "aged")
		s, err := points.OpenStore(filepath.Join(dir, "var/lib/drover/points"), slog.New(slog.NewTextHandler(t.Output(), nil)))
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		got, want := s.Points("aged"), kept.JSON[struct{ Points []workerapi.Point }](t, dir, "points.json").Points
		same := func(a, b workerapi.Point) bool { return a.Compare(b) == 0 && a.Until.Equal(b.Until) }
		if !slices.EqualFunc(got, want, same) || !slices.ContainsFunc(got, func(p workerapi.Point) bool { return !p.Until.IsZero() }) {
			t.Fatalf("the points are %+v, and the release listed %+v", got, want)
		}
		if repaired, err := s.Verify(t.Context(), "aged", secret); err != nil || len(repaired) > 0 {
			t.Errorf("a verification repairs %q: %v", repaired, err)
		}
		for _, p := range s.Points("aged") {
			if memory := memoryOfPoint(t, s, p, secret, "first\n"); p.Damage != "" || !bytes.Contains(memory, []byte("still\x00")) {
				t.Errorf("the memory of %+v lacks the tree's arguments", p)
			}
		}
		target := filepath.Join(dir, "srv/offsite")
		far, err := s.OffsitePoints(t.Context(), "aged", target)
		if err == nil {
			err = s.VerifyOffsite(t.Context(), "aged", workerapi.PointRef{Target: target, Key: secret}, func(workerapi.Copied) error { return nil })
		}
		if noted := s.Summary()[0].Offsite; err != nil || len(far) == 0 || noted.Target != "/srv/offsite" {
			t.Errorf("off-site are %+v, and the store has noted %+v: %v", far, noted, err)
		}
		key, err := recoverykey.Load(filepath.Join(kept.Beside(t, "backup"), "root/.config/drover/recovery.key"), nil)
		if err != nil {
			t.Fatal(err)
		}
		wrapped, err := key.Unwrap("aged", s.WrappedKeys("aged")...)
		if err != nil {
			t.Fatal(err)
		}
		memoryOfPoint(t, s, got[0], wrapped.Keys, "first\n")
	})
}

// keyOf returns the key of a workload's points in the record of the release that a test runs for.
func keyOf(t *testing.T, name string) keyring.Secret {
	t.Helper()
	type keys struct {
		Workloads map[string]struct {
			Key keyring.Secret `json:"points_key"`
		}
	}
	return kept.JSON[keys](t, kept.Beside(t, "coordinator"), "record.json").Workloads[name].Key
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
	for _, archive := range []string{"points", "plain-points"} {
		t.Run(archive, func(t *testing.T) {
			kept.Each(t, archive, func(t *testing.T, dir string) {
				var secret keyring.Secret
				if archive == "points" {
					secret = keyOf(t, "guarded")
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
func memoryOfPoint(t *testing.T, s *points.Store, p workerapi.Point, secret keyring.Secret, note string) (pages []byte) {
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
