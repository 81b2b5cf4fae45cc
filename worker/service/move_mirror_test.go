package service

import (
	"errors"
	"io"
	"log/slog"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/worker/driver/kinds"
	"drover/worker/files"
	"drover/worker/files/mirror"
	"drover/worker/files/volumes"
	"drover/worker/records"
	"drover/worker/resources"
)

// mirrored has the target's copy follow the source.
func mirrored(t *testing.T, l *Source, s *Reservation, sender *files.Sender, pass mirror.PassOptions) mirror.Found {
	t.Helper()
	r, w := io.Pipe()
	ended := make(chan error, 1)
	go func() {
		err := s.Update(t.Context(), r)
		r.CloseWithError(err)
		ended <- err
	}()
	found, err := passOver(t.Context(), l, sender, pass, w)
	w.CloseWithError(err)
	if err := errors.Join(err, <-ended); err != nil {
		t.Fatal(err)
	}
	return found
}

// nested adds a volume that lies in the first one, on both sides.
func nested(t *testing.T, from, to string, l *Source, s *Reservation) {
	t.Helper()
	for top, p := range map[string]*records.Place{from: &l.record.Place, to: &s.record.Place} {
		inner := filepath.Join(top, "deep/inner")
		if err := os.MkdirAll(inner, 0o700); err != nil {
			t.Fatal(err)
		}
		p.Volumes = append(p.Volumes, volumes.Volume{Volume: workload.Volume{Host: inner, Inside: "/inner"}})
	}
	s.List = l.driver.Inspector.Files(s.svc.host.here, s.record)
}

func TestChangesOfFilesArriveWhereTheyBelong(t *testing.T) {
	from, to, l, s := pair(t)
	nested(t, from, to, l, s)
	l.record.Place.Volumes[0].Inside = "/data"
	write(t, from+"/lost+found", "the disk's")
	write(t, from+"/table", strings.Repeat("row", 1<<20))
	write(t, from+"/deep/inner/one", "1")
	write(t, l.svc.host.here.Store.Output("w")+"/stdout", "said")
	sender := files.NewSender(l.svc.host.log)
	defer sender.Close()
	if found := mirrored(t, l, s, sender, mirror.PassOptions{}); found.Longest.Path != "/data/table" || found.Sent < 3<<20 {
		t.Errorf("found %+v", found)
	}
	if err := errors.Join(os.Rename(from+"/deep/inner/one", from+"/deep/inner/two"), os.Link(from+"/deep/inner/two", from+"/deep/inner/three"), os.Chmod(from, 0o751)); err != nil {
		t.Fatal(err)
	}
	f, err := os.OpenFile(from+"/table", os.O_WRONLY|os.O_APPEND, 0)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := f.WriteString("last"); err != nil {
		t.Fatal(err)
	}
	f.Close()
	if found := mirrored(t, l, s, sender, mirror.PassOptions{When: mirror.Still}); found.Sent > 8192 {
		t.Errorf("%d bytes were sent for 4", found.Sent)
	}
	mirrored(t, l, s, sender, mirror.PassOptions{When: mirror.Again, Last: true})

	for path, want := range map[string]string{
		to + "/table": strings.Repeat("row", 1<<20) + "last", to + "/deep/inner/two": "1", to + "/deep/inner/three": "1", s.svc.host.here.Store.Output("w") + "/stdout": "said",
	} {
		if got, err := os.ReadFile(path); err != nil || string(got) != want {
			t.Errorf("%s holds %d bytes, want %d, %v", path, len(got), len(want), err)
		}
	}
	for _, path := range []string{to + "/deep/inner/one", to + "/lost+found"} {
		if _, err := os.Lstat(path); !errors.Is(err, os.ErrNotExist) {
			t.Errorf("%s: %v", path, err)
		}
	}
	var st unix.Stat_t
	if err := unix.Stat(to, &st); err != nil || st.Mode&0o777 != 0o751 {
		t.Errorf("the volume has mode %o, %v", st.Mode, err)
	}
}

func TestChangesAreTakenForCarriedVolumesOnly(t *testing.T) {
	_, _, _, s := pair(t)
	for i, why := range map[int]string{1: "shared", 2: "unknown", -2: "unknown"} {
		record := `{"do":"volume","volume":` + strconv.Itoa(i) + `}`
		if err := s.Update(t.Context(), strings.NewReader(string(rune(len(record)))+record)); errs.KindOf(err) != errs.Invalid {
			t.Errorf("%s volume %d: %v", why, i, err)
		}
	}
}

func write(t *testing.T, path, content string) {
	t.Helper()
	if err := os.WriteFile(path, []byte(content), 0o644); err != nil {
		t.Fatal(err)
	}
}

// pair returns a source tree and a reservation, each with one private and one shared volume and no processes.
func pair(t *testing.T) (from, to string, l *Source, s *Reservation) {
	t.Helper()
	dir := t.TempDir()
	from, to = filepath.Join(dir, "from"), filepath.Join(dir, "to")
	mv, g := hostInTempDir(t), hostInTempDir(t)
	spec := workload.Spec{Name: "w", Kind: workload.Run}
	shared := volumes.Volume{Volume: workload.Volume{Host: filepath.Join(dir, "shared"), Shared: true}}
	for _, d := range []string{from, to, shared.Host, mv.here.Store.Output("w"), g.here.Store.Output("w")} {
		if err := os.MkdirAll(d, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	l = &Source{svc: mv.service("w"), id: "m", driver: kinds.Driver(spec), record: records.Record{Spec: spec, Place: records.Place{Volumes: []volumes.Volume{{Volume: workload.Volume{Host: from}}, shared}}}}
	s = &Reservation{svc: g.service("w"), record: records.Record{Spec: spec, Place: records.Place{Volumes: []volumes.Volume{{Volume: workload.Volume{Host: to}}, shared}}}}
	s.Receiver = &files.Receiver{Workload: "w", List: l.driver.Inspector.Files(g.here, s.record)}
	return from, to, l, s
}

// hostInTempDir returns a Host without trees, whose directories are the test's.
func hostInTempDir(t *testing.T) *Host {
	t.Helper()
	stored, err := records.OpenStore(t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	here := &resources.Host{Store: stored, RunDir: t.TempDir(), Log: slog.New(slog.DiscardHandler)}
	return bareHost(t, here)
}
