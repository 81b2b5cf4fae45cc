package docker

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestAProjectsMountsAreSortedIntoFilesAndVolumes(t *testing.T) {
	top := t.TempDir()
	dir := top + "/shop/"
	for _, name := range []string{"data/inner/f", "conf/f", "read", "written", "common", "common.db", "../disk/f", "../media/f", "../outside/f"} {
		if err := errors.Join(os.MkdirAll(filepath.Dir(dir+name), 0o700), os.WriteFile(dir+name, nil, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(os.Symlink("../disk", dir+"disk"), os.Symlink("../media", dir+"media"), os.Symlink("/etc", dir+"etc")); err != nil {
		t.Fatal(err)
	}
	binds := func(writable bool, names ...string) (l dockerListed) {
		for _, name := range names {
			l.Mounts = append(l.Mounts, dockerMount{Type: "bind", Source: filepath.Clean(dir + name), RW: writable})
		}
		return l
	}
	p := parts{ComposeProject: ComposeProject{Dir: top + "/shop"}, running: []dockerListed{
		binds(true, "data", "written", "common", "common.db", "disk", "etc", "../outside"), binds(true, "data/inner", "common", "common.db"),
		binds(false, "conf", "conf/f", "read", "media"),
	}}
	if p.sortMounts(); !slices.Equal(p.mounted, []string{dir + "common", dir + "read"}) {
		t.Errorf("the start files are %q", p.mounted)
	}
	for i, want := range [][]string{{dir + "data", dir + "written", dir + "common.db", top + "/disk"}, {dir + "data", dir + "common.db"}, {dir + "conf", dir + "conf"}} {
		if got := p.volumesIn(p.running[i].Mounts); !slices.Equal(got, want) {
			t.Errorf("container %d has the volumes %q", i, got)
		}
	}
}

func TestAProjectInAHomeDoesNotTakeItsHiddenFiles(t *testing.T) {
	p := parts{ComposeProject: ComposeProject{Dir: "/root"}}
	if p.has("/root/.ssh") || !p.has("/root/data") || mayReplace("/root") || isGeneral("/etc/docker/compose/shop") {
		t.Error("it takes the wrong ones")
	}
}

func TestTheRestOfAProjectStaysWithItsCarrierUnlessTheProjectIsApart(t *testing.T) {
	dir := t.TempDir()
	file := dir + "/compose.yaml"
	p := parts{ComposeProject: ComposeProject{Definitions: []string{file}}, running: []dockerListed{{ID: "app"}, {ID: "db"}}}
	first := carrierAmong(p.running, dir)
	for _, path := range []string{dir + "/db/" + carrierNote, file + ".moved", file + ".moved.away/app"} {
		if err := os.MkdirAll(path, 0o700); err != nil {
			t.Fatal(err)
		}
	}
	if noted := carrierAmong(p.running, dir); first != "app" || noted != "db" || p.isApart() {
		t.Errorf("the carrier is %s, and then %s; apart: %t", first, noted, p.isApart())
	}
	if p.running = p.running[1:]; !p.isApart() {
		t.Error("it is whole without app")
	}
}
