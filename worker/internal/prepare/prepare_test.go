package prepare

import (
	"bytes"
	"os"
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	workerapi "drover/worker/api"
)

func sh(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.Command("sh", "-ec", script)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v: %s", script, err, out)
	}
	return strings.Join(strings.Fields(string(out)), " ")
}

func TestAccountsGetTheOwnersNumbersOrBlock(t *testing.T) {
	const user, groups = "db:x:101:104::/var/lib/db:/bin/sh\n", "db:x:104:\ncert:x:105:other,db\n"
	n := workerapi.Needs{Workload: "db", Host: "old"}
	n.Users, n.Groups = parseAccounts("root:x:0:0::/:\n"+user, groups).needed([]string{"root", "101", "db", "", "dynamic"}, nil)
	other := workerapi.Needs{Workload: "web", Host: "third", Users: []workerapi.Account{{Name: "web", ID: 101}}}
	for _, c := range []struct {
		name, users, groups string
		also                workerapi.Needs
		want                string
		blocks              bool
	}{
		{"bare", "", "", n, "group db, group cert, user db, membership db in cert", false},
		{"equal", user, groups, n, "", false},
		{"no member", user, "db:x:104:\ncert:x:105:", n, "membership db in cert", false},
		{"taken", "mail:x:101:8::/:", groups, n, "user db, membership db in cert", true},
		{"another number", "db:x:102:104::/:", groups, n, "user db", true},
		{"owners disagree", user, groups, other, "user web", true},
	} {
		var p plan
		var got []string
		p.addAccounts(parseAccounts(c.users, c.groups), []workerapi.Needs{n, c.also})
		for _, s := range p.steps {
			got = append(got, string(s.Kind)+" "+s.Name)
		}
		if strings.Join(got, ", ") != c.want || p.isBlocked() != c.blocks {
			t.Errorf("%s: got %+v", c.name, p.steps)
		}
	}
}

func TestAptChoosesWhatPackagesDependOn(t *testing.T) {
	dir := t.TempDir()
	sh(t, dir, `mkdir info updates; echo /lib/a.so >info/liba:amd64.list
		stanza() { printf 'Package: %s\nStatus: install ok %s\nDepends: %s\n\n' "$@"; }
		{ stanza web installed 'common (= 1), this | that'; stanza common installed 'web, liba:any'; stanza liba installed ''; } >status
		stanza half unpacked '' >updates/0001`)
	d := readDatabase(dir)
	got := d.topmost(map[string]string{"web": "/w", "common": "/c", "liba": "/a", "that": "/t"})
	if diff := cmp.Diff([]workerapi.NeededPackage{{Name: "common", For: "/c"}, {Name: "that", For: "/t"}}, got); diff != "" {
		t.Error(diff)
	}
	if owner := d.owners()["/usr/lib/a.so"]; owner != "liba" {
		t.Errorf("a file in /lib belongs to %q", owner)
	}
	for p, want := range map[workerapi.NeededPackage]bool{{Name: "web"}: false, {Name: "new"}: true, {Name: "new", For: dir}: false, {Name: "half", For: dir}: true} {
		if d.lacks(p) != want {
			t.Errorf("lacks(%+v) is not %t", p, want)
		}
	}
}

func TestOnlyAModuleMayBeUnknownToApt(t *testing.T) {
	var p plan
	p.addPackages(database{}, true, []workerapi.Needs{{Packages: []workerapi.NeededPackage{{Name: "web"}, {Name: "db"}, {Name: "extra", ModuleOf: "web"}}}})
	const policy = "web:\n  Installed: (none)\n  Candidate: 1\ndb:\n  Installed: (none)\n  Candidate: (none)"
	_, unavailable := splitByCandidate(policy, []string{"web", "db", "extra"})
	if p.markUnavailable(unavailable); len(p.steps) != 2 || p.steps[0].ByHand != "" || p.steps[1].ByHand == "" || len(p.notes) != 1 {
		t.Errorf("got %+v", p)
	}
}

func TestWhatIsCopiedWithAFile(t *testing.T) {
	f := finder{appDirs: []string{"/app"}}
	for path, want := range map[string]string{
		"/opt/shop/venv/bin/python": "/opt/shop", "/usr/local/bin/tool": "/usr/local/bin/tool", "/usr/local/go/bin/go": "/usr/local/go",
		"/home/ann/shop/app.py": "/home/ann/shop", "/app/main": "/app", "/home/ann/.config/x": "", "/opt": "", "/var/lib/db/x": "",
		"/usr/local/lib/python3.13/dist-packages/flask/app.py": "/usr/local/lib/python3.13/dist-packages/flask",
	} {
		if got := f.applicationOf(path); got != want {
			t.Errorf("%s is in %q, want %q", path, got, want)
		}
	}
	for path, want := range map[string]bool{
		"/etc/systemd/system/a.service": true, "/etc/systemd/system/a.service.d/b.conf": true, "/etc/default/a": true,
		"/etc/systemd/system/multi-user.target.wants/a.service": false, "/etc/systemd/system": false, "/etc": false, "/": false,
		"/etc/hostname": false, "/run/a": false, "/opt/../run": false, "opt": false,
	} {
		if mayCopy(path) != want {
			t.Errorf("mayCopy(%s) is not %t", path, want)
		}
	}
}

func TestNoNameIsAnOption(t *testing.T) {
	for _, n := range []workerapi.Needs{
		{Unit: "--all"}, {Packages: []workerapi.NeededPackage{{Name: "nginx-"}}}, {Users: []workerapi.Account{{Name: "-h"}}}, {Locales: []string{"a b\nc d"}},
	} {
		if checkNames([]workerapi.Needs{n}) == nil {
			t.Errorf("%+v is accepted", n)
		}
	}
}

func TestACopyIsWholeAndReplacesNothing(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	sh(t, from, "mkdir -p app/lib app/data; echo theirs | tee app/lib/a app/lib/b app/data/c; ln -s lib app/link")
	file := workerapi.NeededFile{Path: from + "/app", Except: []string{from + "/app/data"}, UIDs: []int{os.Getuid()}, GIDs: []int{os.Getgid()}}
	var stream []byte
	if err := pack(file, func(p []byte) error { stream = append(stream, p...); return nil }); err != nil {
		t.Fatal(err)
	}
	file.Path, file.Parents = to+"/above/app", []workerapi.Permissions{{Mode: 0o750, UID: os.Getuid(), GID: os.Getgid()}}
	if err := unpack(file, bytes.NewReader(stream[:len(stream)-1024])); err == nil || sh(t, to, "ls -A") != "" {
		t.Fatalf("a stream that is cut short gives %v, and leaves %q", err, sh(t, to, "ls -A"))
	}
	for _, want := range []string{"theirs theirs", "mine theirs"} {
		if err := unpack(file, bytes.NewReader(stream)); err != nil {
			t.Fatal(err)
		}
		if got := sh(t, to+"/above", "stat -c %a .; ls -A; ls -A app; cat app/link/*"); got != "750 app lib link "+want {
			t.Errorf("the copy has %s", got)
		}
		sh(t, to+"/above/app/lib", "echo mine >a; rm b")
	}
}

func TestFilesOfOtherUsersBecomeRootsWithoutTheirPowers(t *testing.T) {
	st := unix.Stat_t{Uid: 1000, Gid: 104, Mode: 0o6755}
	if giveToRoot(workerapi.NeededFile{GIDs: []int{104}}, &st); !slices.Equal([]uint32{st.Uid, st.Gid, st.Mode}, []uint32{0, 104, 0o2755}) {
		t.Errorf("got %d:%d %o", st.Uid, st.Gid, st.Mode)
	}
}
