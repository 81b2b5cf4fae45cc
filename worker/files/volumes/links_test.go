package volumes

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// hostWith runs a script in a new directory, which is R in the script.
func hostWith(t *testing.T, script string) string {
	t.Helper()
	root := t.TempDir()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Dir, cmd.Env = root, append(os.Environ(), "R="+root)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
	return root
}

func TestThePathsThatLeadIntoAVolumeAreFound(t *testing.T) {
	for _, c := range []struct{ name, script, volume, named, want string }{
		{"no link", "", "/srv/pg/17/main", "/srv/pg/17/main/base", ""},
		{"at the volume", "ln -s $R/srv/pg/17/main data/db", "/srv/pg/17/main", "/data/db/new/file", "/data/db>/srv/pg/17/main"},
		{"into the volume", "ln -s ../srv/pg/17/main/base data/db", "/srv/pg/17/main", "/data/db", "/data/db>/srv/pg/17/main/base"},
		{"above the volume", "ln -s $R/srv/pg data/pg", "/srv/pg/17/main", "/data/pg/17/main", "/data/pg/17/main>/srv/pg/17/main"},
		{"only its parent is named", "ln -s $R/srv/pg data/pg", "/srv/pg/17/main", "/data/pg", "/data/pg/17/main>/srv/pg/17/main"},
		{"a chain", "ln -s $R/srv data/a; ln -s a/pg/17/main data/db", "/srv/pg/17/main", "/data/db", "/data/db>/srv/pg/17/main"},
		{"the volume's own path has the link", "ln -s $R/srv/pg data/pg", "/data/pg/17", "/data/pg/17/main", ""},
		{"and the service uses the real one", "ln -s $R/srv/pg data/pg", "/data/pg/17", "/srv/pg/17/main", "/srv/pg/17>/data/pg/17"},
		{"compiled in", "mkdir -p var/lib/db/17; ln -s $R/srv/pg/17/main var/lib/db/17/main", "/srv/pg/17/main", "", "/var/lib/db/17/main>/srv/pg/17/main"},
		{"compiled in, above", "ln -s $R/srv/pg var/lib/db", "/srv/pg/17/main", "", "/var/lib/db/17/main>/srv/pg/17/main"},
		{"by another name", "ln -s $R/srv/pg/17/main var/lib/x", "/srv/pg/17/main", "", "/var/lib/x>/srv/pg/17/main"},
		{"another program's", "ln -s $R/srv var/lib/x; ln -s $R/data var/lib/db", "/srv/pg/17/main", "/data/x", ""},
		{"in the volume", "ln -s base srv/pg/17/main/wal", "/srv/pg/17/main", "/srv/pg/17/main/wal", ""},
		{"named by a link in the volume", "ln -s $R/srv/pg data/pg; ln -s $R/data/pg/17/main/base srv/pg/17/main/wal", "/srv/pg/17/main", "", "/data/pg/17/main>/srv/pg/17/main"},
		{"a loop", "ln -s db data/db", "/srv/pg/17/main", "/data/db/x", ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			root := hostWith(t, "mkdir -p srv/pg/17/main/base data var/lib\n"+c.script)
			volume := workload.Volume{Host: root + c.volume, Inside: root + c.volume}
			var got []string
			for _, l := range FindLinks([]workload.Volume{volume}, LinkClues{Root: root, Paths: []string{root + c.named}, Names: []string{"db"}}) {
				got = append(got, l.Path+">"+l.To)
			}
			if text := strings.ReplaceAll(strings.Join(got, " "), root, ""); text != c.want {
				t.Errorf("found %q, want %q", text, c.want)
			}
		})
	}
}

func TestWhatATargetDoesWithALink(t *testing.T) {
	for _, c := range []struct{ name, script, want string }{
		{"it has nothing there", "", "make"},
		{"it has a directory", "mkdir -p lib/db/x", "make"},
		{"it has another link", "mkdir lib; ln -s /nowhere lib/db", "make"},
		{"it has the link, and not the volume", "mkdir lib; ln -s ../srv/db lib/db", "hold"},
		{"it has a link above", "ln -s srv lib", "hold"},
		{"the volume would land in its place", "mkdir -p lib/db/disk; ln -s lib/db/disk srv", "refuse"},
		{"another user could redirect it", "mkdir -m 777 open; mkdir other; ln -s $R/other open/lib; ln -s open/lib lib", "refuse"},
	} {
		t.Run(c.name, func(t *testing.T) {
			root := hostWith(t, c.script)
			spec := workload.Spec{Volumes: []workload.Volume{{Host: root + "/srv/db"}}}
			l, got := workerapi.VolumeLink{Path: root + "/lib/db", To: root + "/srv/db"}, "make"
			if len(LackingLinks([]workerapi.VolumeLink{l}, spec)) == 0 {
				got = "hold"
			} else if CheckLink(l, spec) != nil {
				got = "refuse"
			}
			if got != c.want {
				t.Errorf("%s, want %s (%v)", got, c.want, CheckLink(l, spec))
			}
		})
	}
}

func TestNoLinkReplacesWhatAHostCannotDoWithout(t *testing.T) {
	spec := workload.Spec{Volumes: []workload.Volume{{Host: "/srv/db"}}}
	for _, path := range []string{"/", "/etc", "/etc/passwd", "/etc/resolv.conf", "/proc", "/dev/null", "db", "/var/../etc"} {
		if CheckLink(workerapi.VolumeLink{Path: path, To: "/srv/db"}, spec) == nil {
			t.Errorf("%s may become a link", path)
		}
	}
}

func TestALinkKeepsItsTextIfThatMeansTheSame(t *testing.T) {
	root := hostWith(t, "mkdir -p lib deep/er; ln -s deep/er moved")
	for _, c := range []struct{ path, text, want string }{
		{"/lib/db", "../srv/db", "../srv/db"},
		{"/moved/db", "../srv/db", root + "/srv/db"},
		{"/lib/db", "/another/link", root + "/srv/db"},
		{"/lib/db", "", root + "/srv/db"},
	} {
		if got := LinkContent(workerapi.VolumeLink{Path: root + c.path, To: root + "/srv/db", Text: c.text}); got != c.want {
			t.Errorf("%+v: got %s", c, got)
		}
	}
}

func TestADrillsLinkStaysInItsView(t *testing.T) {
	root := hostWith(t, "mkdir -p view/lib/db/old host/db; ln -s $R/host view/out")
	if err := replaceIn(root+"/view", "lib/db", "/srv/db"); err != nil {
		t.Fatal(err)
	}
	if to, err := os.Readlink(root + "/view/lib/db"); to != "/srv/db" {
		t.Errorf("the link leads to %q: %v", to, err)
	}
	err := replaceIn(root+"/view", "out/db", "/srv/db")
	if info, gone := os.Lstat(filepath.Join(root, "host/db")); err == nil || gone != nil || !info.IsDir() {
		t.Errorf("the host's directory was reached: %v, %v", err, gone)
	}
}
