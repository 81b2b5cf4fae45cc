package startfiles

import (
	"encoding/json"
	"errors"
	"os"
	"path"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// hostWith makes a host with these files. A text that begins with "->" makes a link.
func hostWith(t *testing.T, files map[string]string) Host {
	t.Helper()
	h := Host{Root: t.TempDir()}
	for at, text := range files {
		os.MkdirAll(h.Root+path.Dir(at), 0o755)
		var err error
		if to, is := strings.CutPrefix(text, "->"); is {
			err = os.Symlink(to, h.Root+at)
		} else {
			err = os.WriteFile(h.Root+at, []byte(text), 0o750)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	return h
}

var shop = Program{
	Names: []string{"shop.service"}, Commands: [][]string{{"/usr/bin/python3", "app.py", "--data=/var/lib/shop/db"}}, Dir: "/opt/shop",
	Files: []string{"/etc/systemd/system/shop.service", "/etc/systemd/system/shop.service.d", "/etc/default/shop"},
}

var shopFiles = map[string]string{
	"/etc/systemd/system/shop.service":                  "ExecStop=/usr/local/bin/stop-shop",
	"/etc/systemd/system/shop.service.d/zz-drover.conf": "",
	"/usr/local/bin/stop-shop":                          "#!/bin/sh",
	"/etc/default/shop":                                 "KEY='/srv/keys/shop.key'\r\n# OLD=/srv/keys/old.key\nUSERS=/etc/passwd",
	"/etc/shop/shop.conf":                               "cert /etc/letsencrypt/live/shop/cert.pem; log /var/log/shop.log",
	"/etc/letsencrypt/live/shop/cert.pem":               "->../../archive/shop/cert2.pem",
	"/etc/letsencrypt/archive/shop/cert2.pem":           "two",
	"/opt/shop/app.py":                                  "v2",
	"/opt/shop/lib/cart.py":                             "v2",
	"/opt/shop/__pycache__/app.pyc":                     "",
	"/srv/keys/shop.key":                                "", "/srv/keys/old.key": "", "/etc/passwd": "", "/var/log/shop.log": "", "/var/lib/shop/db": "",
}

func TestWhatAServiceReadsIsFound(t *testing.T) {
	want := []string{
		"/etc/default/shop", "/etc/letsencrypt/archive/shop/cert2.pem", "/etc/letsencrypt/live/shop/cert.pem", "/etc/shop",
		"/etc/systemd/system/shop.service", "/etc/systemd/system/shop.service.d", "/opt/shop", "/srv/keys/shop.key", "/usr/local/bin/stop-shop",
	}
	h := hostWith(t, shopFiles)
	if diff := cmp.Diff(want, h.Find(shop).Roots); diff != "" {
		t.Error(diff)
	}
	h.Volumes = []string{"/etc/shop", "/opt/shop"}
	want = slices.DeleteFunc(want, func(at string) bool { return slices.Contains(h.Volumes, at) })
	if diff := cmp.Diff(want, h.Find(shop).Roots); diff != "" {
		t.Errorf("with volumes: %s", diff)
	}
}

func TestChangesMakeHostsEqualAndCanBeUndone(t *testing.T) {
	source := hostWith(t, shopFiles)
	target := hostWith(t, map[string]string{
		"/opt/shop/app.py": "v1", "/opt/shop/gone.py": "v1", "/etc/default/shop": "->shop.real", "/etc/systemd/system/shop.service.d/own.conf": "own",
	})
	set, before := source.Read(source.Find(shop)), target.Read(source.Find(shop))
	if err := set.Validate(); err != nil {
		t.Fatal(err)
	}
	write := func(f File) {
		t.Helper()
		if err := target.Write(f); err != nil {
			t.Fatal(err)
		}
	}
	for _, dir := range set.Dirs {
		write(dir)
	}
	var made []Change
	for _, d := range target.Compare(set.Roots) {
		if made = append(made, d.Changes...); d.Obstacle != "" {
			t.Errorf("%s: %s", d.Root.Path, d.Obstacle)
		}
	}
	for _, c := range made {
		write(c.To)
	}
	if left := target.Compare(set.Roots); len(left) > 0 || target.isRegular("/opt/shop/gone.py") || !target.isRegular("/etc/letsencrypt/live/shop/cert.pem") {
		t.Errorf("the hosts still differ: %+v", left)
	}
	for _, c := range slices.Backward(made) {
		write(c.From)
	}
	if left := target.Compare(before.Roots); len(left) > 0 {
		t.Errorf("the target is not as it was: %+v", left)
	}
}

func TestWhatCannotBeReplacedSaysWhy(t *testing.T) {
	const app = "/opt/shop/app.py"
	for why, hosts := range map[string][2]map[string]string{
		"too large":          {{app: strings.Repeat("x", maxBytes+1)}, {app: "v1"}},
		"cannot be read":     {{app: "v2", "/opt/shop/\xff": ""}, {app: "v1"}},
		"no plain directory": {{app: "v2"}, {"/opt": "->disk", "/disk/shop/app.py": "v1", "/disk/other": ""}},
		"the other a file":   {{app: "v2"}, {app + "/inside": ""}},
	} {
		set := hostWith(t, hosts[0]).Read(Paths{Roots: []string{"/opt/shop"}})
		if all := hostWith(t, hosts[1]).Compare(set.Roots); len(all) != 1 || !strings.Contains(all[0].Obstacle, why) {
			t.Errorf("%s: %d differences: %.300v", why, len(all), all)
		}
	}
}

func TestOtherVersionsOfAPackageAreNoDifference(t *testing.T) {
	shipped := func(at, sum string) File { return File{Path: at, Sum: sum, Shipped: true} }
	have := []File{shipped("/both", "1"), shipped("/only-here", "1"), shipped("/removed", "1"), {Path: "/edited", Sum: "3"}}
	want := []File{shipped("/both", "2"), shipped("/only-there", "2"), {Path: "/removed"}, shipped("/edited", "2")}
	if got := (Difference{Changes: changes(have, want)}).Paths(); !slices.Equal(got, []string{"/edited", "/removed"}) {
		t.Errorf("these differ: %v", got)
	}
}

func FuzzSet(f *testing.F) {
	for _, at := range []string{"/etc/shop", "/etc/shop/../shadow", "/etc/drover/worker.yaml", "/usr/bin/sh", "/etc/systemd/system/a.service.d/zz-drover.conf", "etc"} {
		f.Add([]byte(`{"roots":[{"path":"` + at + `","files":[{"path":"` + at + `","sum":"1"}]}]}`))
	}
	f.Fuzz(func(t *testing.T, text []byte) {
		var s Set
		if json.Unmarshal(text, &s) != nil || s.Validate() != nil {
			return
		}
		for _, r := range s.Roots {
			for _, file := range r.Files {
				if at := path.Join("/", file.Path); at != file.Path || Within([]string{"/etc/shadow", "/etc/drover", "/usr/bin"}, at) || IsUnitFile(at) && path.Base(at) == "zz-drover.conf" {
					t.Errorf("%q is accepted", file.Path)
				}
			}
		}
	})
}

func TestChangesSinceASetWasReadAreFound(t *testing.T) {
	write := func(text string) func(string) error {
		return func(at string) error { return os.WriteFile(at, []byte(text), 0o750) }
	}
	for name, c := range map[string]struct {
		at     string
		change func(string) error
		counts bool
	}{
		"new content of the same size": {"/opt/shop/app.py", write("v3"), true},
		"a new file":                   {"/opt/shop/lib/state", write("1"), true},
		"a new directory":              {"/opt/shop/spool", func(at string) error { return os.Mkdir(at, 0o755) }, true},
		"a removed file":               {"/opt/shop/lib/cart.py", os.Remove, true},
		"rewritten settings":           {"/etc/shop/shop.conf", write("epoch 2"), true},
		"the same content":             {"/opt/shop/app.py", write("v2"), false},
		"a log":                        {"/opt/shop/access.log", write("GET"), false},
		"a unit":                       {"/etc/systemd/system/shop.service", write(""), false},
	} {
		t.Run(name, func(t *testing.T) {
			h, read := hostWith(t, shopFiles), time.Now()
			before := h.Read(h.Find(shop))
			if err := c.change(h.Root + c.at); err != nil {
				t.Fatal(err)
			}
			now, paths := h.ReadChanges(before, read)
			if !c.counts && len(paths) > 0 || c.counts && (!slices.Equal(paths, []string{c.at}) || len(h.Compare(now.Roots)) > 0) {
				t.Errorf("the changes are %q, and the host still differs in %+v", paths, h.Compare(now.Roots))
			}
		})
	}
}

func TestAnApplicationsDirectoriesBecomeAsOnTheSource(t *testing.T) {
	source, target := hostWith(t, shopFiles), hostWith(t, shopFiles)
	if err := errors.Join(os.Chmod(source.Root+"/opt/shop/lib", 0o700), os.MkdirAll(target.Root+"/opt/shop/locks/order", 0o755)); err != nil {
		t.Fatal(err)
	}
	source.Read(source.Find(shop)).WriteInto(target.Root)
	if info, err := os.Stat(target.Root + "/opt/shop/lib"); err != nil || info.Mode().Perm() != 0o700 {
		t.Errorf("a directory has kept its mode: %v", err)
	}
	if len(target.Missing([]string{"/opt/shop/locks"})) == 0 {
		t.Error("a directory that the source lacks has stayed")
	}
}
