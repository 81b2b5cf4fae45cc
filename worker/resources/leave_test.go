package resources

import (
	"errors"
	"log/slog"
	"os"
	"path/filepath"
	"testing"
	"time"

	"drover/internal/model/workload"
	"drover/worker/files"
	"drover/worker/files/volumes"
	"drover/worker/records"
)

func TestWhatAWorkloadLeavesOfItsVolume(t *testing.T) {
	type prepare func(v *volumes.Volume, p *records.Place, h *Host) error
	made := func(v *volumes.Volume, p *records.Place, _ *Host) error {
		p.Made = []string{v.Host}
		return nil
	}
	brought := func(v *volumes.Volume, _ *records.Place, _ *Host) (err error) {
		if err := os.WriteFile(filepath.Join(v.Host, "file"), []byte("the host's"), 0o600); err != nil {
			return err
		}
		if *v, err = volumes.Incoming(v.Volume, nil); err == nil {
			err = v.Receive()
		}
		return errors.Join(err, os.WriteFile(filepath.Join(v.Host, "file"), []byte("the workload's"), 0o600))
	}
	for name, c := range map[string]struct {
		prepare prepare
		files   Fate
		left    string // in the volume's file, "" if it is gone
		aside   string // likewise, in what was set aside
	}{
		"it moves, and the directory was there": {func(*volumes.Volume, *records.Place, *Host) error { return nil }, MoveAway, "", ""},
		"it moves, and drover made it":          {made, MoveAway, "", ""},
		"it moves, and all hosts see it": {func(v *volumes.Volume, p *records.Place, h *Host) error {
			v.Shared = true
			return made(v, p, h)
		}, MoveAway, "the workload's", ""},
		"it moves, and another workload uses it": {func(v *volumes.Volume, p *records.Place, h *Host) error {
			other := records.Record{State: workload.Exited, Spec: workload.Spec{Name: "other", Volumes: []workload.Volume{{Host: v.Host}}}}
			return errors.Join(h.Store.Put(other), made(v, p, h))
		}, MoveAway, "the workload's", ""},
		"it moves on, and had taken the place of the host's":   {brought, MoveAway, "the host's", ""},
		"it is removed, and drover made it":                    {made, DropOutput, "the workload's", ""},
		"it is removed, and had taken the place of the host's": {brought, DropOutput, "the workload's", "the host's"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			h := hostIn(t, dir)
			v, p := volumes.Volume{Volume: workload.Volume{Host: filepath.Join(dir, "db")}}, records.Place{}
			file, output := filepath.Join(v.Host, "file"), h.Store.Output("db")
			if err := errors.Join(os.MkdirAll(output, 0o700), os.Mkdir(v.Host, 0o755), os.WriteFile(file, []byte("the workload's"), 0o600), c.prepare(&v, &p, h)); err != nil {
				t.Fatal(err)
			}
			p.Volumes = []volumes.Volume{v}
			if err := h.TearDown(t.Context(), workload.Spec{Name: "db"}, p, c.files, nil); err != nil {
				t.Fatal(err)
			}
			left, _ := os.ReadFile(file)
			aside, _ := os.ReadFile(v.Host + ".drover-set-aside/file")
			if string(left) != c.left || string(aside) != c.aside {
				t.Errorf("left is %q, and set aside %q; want %q and %q", left, aside, c.left, c.aside)
			}
			if files.Exists(output) {
				t.Error("its output is left")
			}
		})
	}
}

func TestDirectoriesAboveAVolumeComeAndLeaveWithIt(t *testing.T) {
	dir := t.TempDir()
	h := hostIn(t, dir)
	v, err := volumes.Incoming(workload.Volume{Host: filepath.Join(dir, "srv", "app", "db")}, nil)
	if err != nil {
		t.Fatal(err)
	}
	r := records.Record{Spec: workload.Spec{Name: "db"}, Place: records.Place{Volumes: []volumes.Volume{v}}}
	if err := h.ReceiveVolumes(&r, func() error { return nil }); err != nil {
		t.Fatal(err)
	}
	for path, want := range map[string]os.FileMode{"srv": 0o755, "srv/app": 0o755, "srv/app/db": 0o700} {
		if info, err := os.Stat(filepath.Join(dir, path)); err != nil || info.Mode().Perm() != want {
			t.Errorf("%s: %v, %v; want %o", path, info, err, want)
		}
	}
	if err := h.TearDown(t.Context(), r.Spec, r.Place, MoveAway, nil); err != nil {
		t.Fatal(err)
	}
	if files.Exists(filepath.Join(dir, "srv")) {
		t.Error("they are left")
	}
}

func TestAnEmptyVolumeStaysForItsOtherWorkload(t *testing.T) {
	h, dir := hostIn(t, t.TempDir()), t.TempDir()
	other := records.Record{State: workload.Running, Spec: workload.Spec{Name: "reader", Volumes: []workload.Volume{{Host: dir, Inside: "/inbox"}}}}
	if err := h.Store.Put(other); err != nil {
		t.Fatal(err)
	}
	err := h.TearDown(t.Context(), workload.Spec{Name: "writer"}, records.Place{Made: []string{dir}}, DropOutput, nil)
	if err != nil || !files.Exists(dir) {
		t.Errorf("it has gone with the workload that it was made for: %v", err)
	}
}

// hostIn returns a Host whose directories are in dir.
func hostIn(t *testing.T, dir string) *Host {
	t.Helper()
	stored, err := records.OpenStore(filepath.Join(dir, "drover"))
	if err != nil {
		t.Fatal(err)
	}
	h := &Host{Store: stored, RunDir: filepath.Join(dir, "run"), Log: slog.New(slog.DiscardHandler), Peers: &Peers{}}
	h.Asides, h.Roots = NewAsides(stored.Dir()), NewRootCache(stored.Dir(), h.Log)
	h.Peers.Join(stored)
	return h
}

func TestTheRootOfAnOutlivedTreeStaysUntilItsOwnerRemovesIt(t *testing.T) {
	h := hostIn(t, t.TempDir())
	r := records.Record{Spec: workload.Spec{Name: "db", Rootfs: "/srv/image.tar"}, Started: time.Now(), Place: records.Place{Root: h.Store.Root("db")}}
	for i, fate := range []Fate{DropOutput, MoveAway} {
		err := errors.Join(os.MkdirAll(r.Place.Root, 0o700), os.WriteFile(filepath.Join(r.Place.Root, "rows"), []byte{byte(i)}, 0o600),
			h.SetRootAside(r), h.SetRootAside(r), h.RetireRoot(r), h.TearDown(t.Context(), r.Spec, r.Place, fate, nil))
		if err != nil {
			t.Fatal(err)
		}
	}
	listed, err := h.Asides.List()
	if err != nil || len(listed) != 2 || files.Exists(r.Place.Root) {
		t.Fatalf("listed are %+v, %v; want two roots, and none in use", listed, err)
	}
	for i, a := range listed {
		if rows, _ := os.ReadFile(filepath.Join(a.Path, "rows")); len(rows) != 1 || rows[0] != byte(i) {
			t.Errorf("%s has %v", a.Path, rows)
		}
	}
	if err := h.DropRootsAside("db"); err != nil || files.Exists(listed[0].Path) || files.Exists(listed[1].Path) {
		t.Errorf("they are still there: %v", err)
	}
}

func TestAVolumeThatWasMadeInABroughtOneLeavesTheHostsFiles(t *testing.T) {
	dir := t.TempDir()
	h, inner := hostIn(t, dir), filepath.Join(dir, "app/uploads")
	own := filepath.Join(inner, "own")
	if err := os.MkdirAll(own, 0o700); err != nil {
		t.Fatal(err)
	}
	outer, err := volumes.Incoming(workload.Volume{Host: filepath.Dir(inner)}, nil)
	if err := errors.Join(err, outer.Receive(), os.Mkdir(inner, 0o700)); err != nil {
		t.Fatal(err)
	}
	p := records.Place{Volumes: []volumes.Volume{outer, {Volume: workload.Volume{Host: inner}}}, Made: []string{inner}}
	for range 2 {
		if err := h.leaveVolumes(workload.Spec{Name: "app"}, p); err != nil || !files.Exists(own) {
			t.Fatalf("%s is gone: %v", own, err)
		}
	}
}
