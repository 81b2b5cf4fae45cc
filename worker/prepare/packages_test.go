package prepare

import (
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	workerapi "drover/worker/api"
	"drover/worker/host/packages"
)

func databaseOf(t *testing.T, script string) packages.Database {
	t.Helper()
	root := t.TempDir()
	sh(t, root, `mkdir -p var/lib/dpkg/updates; cd var/lib/dpkg
		stanza() { printf 'Package: %s\nStatus: %s\nVersion: %s\nDepends: %s\n\n' "$@"; }; ok='install ok installed'
		`+script)
	return packages.ReadDatabase(root)
}

func TestAptChoosesWhatPackagesDependOn(t *testing.T) {
	d := databaseOf(t, `{ stanza web "$ok" 1 'common (= 1), this | that'; stanza common "$ok" 1 'web, liba:any'; stanza liba "$ok" 1 ''; } >status
		stanza half 'install ok unpacked' 1 '' >updates/0001`)
	got := topmost(d, map[string]string{"web": "/w", "common": "/c", "liba": "/a", "that": "/t"})
	if diff := cmp.Diff([]workerapi.NeededPackage{{Name: "common", For: "/c"}, {Name: "that", For: "/t"}}, got); diff != "" {
		t.Error(diff)
	}
	dir := t.TempDir()
	for p, want := range map[workerapi.NeededPackage]bool{{Name: "web"}: false, {Name: "new"}: true, {Name: "new", For: dir}: false, {Name: "half", For: dir}: true} {
		if lacks(d, p) != want {
			t.Errorf("lacks(%+v) is not %t", p, want)
		}
	}
}

func TestOnlyANeededPackageIsLeftToAPerson(t *testing.T) {
	d := databaseOf(t, `{ stanza old "$ok" 1 ''; stanza newer "$ok" 3 ''; stanza pinned 'hold ok installed' 1 ''; } >status`)
	s := source{needs: []workerapi.Needs{{Workload: "web", Packages: []workerapi.NeededPackage{{Name: "web"}, {Name: "db"}, {Name: "module", ModuleOf: "web"}}}}}
	for _, name := range []string{"web", "old", "newer", "pinned", "tool", "gone"} {
		s.Packages = append(s.Packages, workerapi.HostPackage{Name: name, Version: "2", Chosen: true})
	}
	s.Packages = append(s.Packages, workerapi.HostPackage{Name: "linux-image", Version: "2"})
	var p plan
	p.addPackages(d, true, []source{s}, &history{})
	p.markUnavailable(map[string]string{"db": "install it", "gone": "install it", "module": "install it"}, true)
	var got []string
	for _, s := range p.steps {
		got = append(got, s.Name+":"+s.ByHand)
	}
	if !slices.Equal(got, []string{"web:", "db:install it", "old:", "tool:"}) || !strings.HasSuffix(p.notes[0], ": module, pinned, gone") {
		t.Errorf("got %q and %q", got, p.notes)
	}
}

func TestNoOlderVersionIsChosen(t *testing.T) {
	offers := parsePolicy(`db:
  Installed: 1.0
  Candidate: 2.0
  Version table:
     5.0 -1
        500 https://example.org forbidden/main amd64 Packages
     4.0 100
        100 https://example.org backports/main amd64 Packages
     1:0~x 100
     2.0 500
        500 https://example.org stable/main amd64 Packages
 *** 1.0 100
        100 /var/lib/dpkg/status
virtual:
  Installed: (none)
  Candidate: (none)
  Version table:`)
	for p, want := range map[workerapi.HostPackage]string{
		{Name: "db"}: "db", {Name: "db", Version: "1.5"}: "db", {Name: "db", Version: "1.0", Held: true}: "db=1.0",
		{Name: "db", Version: "1:0~"}: "db=1:0~x", {Name: "db", Version: "2:0"}: "", {Name: "virtual"}: "", {Name: "unknown"}: "",
	} {
		if got, advice := offers[p.Name].choose(wish{HostPackage: p}); got != want || (got == "") == (advice == "") {
			t.Errorf("for %+v it chooses %q: %s", p, got, advice)
		}
	}
	if slices.Contains(offers["db"].versions, "5.0") {
		t.Error("a forbidden version is offered")
	}
}

func TestAHostGetsSourcesButKeepsItsMirrorAndItsFiles(t *testing.T) {
	const base = `mkdir -p etc/apt/sources.list.d etc/apt/preferences.d etc/apt/apt.conf.d usr/share/keyrings; echo VERSION_CODENAME=trixie >etc/os-release; cd etc/apt
		`
	old := t.TempDir()
	sh(t, old, base+`printf 'deb http://ftp.de.debian.org/debian trixie main\ndeb http://ftp.de.debian.org/debian trixie-backports main\ndeb file:/srv/debs ./\n' >sources.list
		printf 'Types: deb\nURIs: https://maker.example/debian\nSuites: trixie\nComponents: main\nSigned-By: /usr/share/keyrings/maker.gpg\n' >sources.list.d/maker.sources
		echo 'deb [signed-by=/usr/share/keyrings/old.gpg] https://both.example/apt/ stable main' >sources.list.d/both.list
		echo key | tee ../../usr/share/keyrings/maker.gpg ../../usr/share/keyrings/old.gpg
		echo theirs >preferences.d/pin; echo 'Acquire::http::Proxy "x";' >apt.conf.d/proxy`)
	from := workerapi.HostNeeds{Host: "old.lan", Release: releaseOf(old), AptFiles: readAptFiles(old)}
	prepared := func(script string) (written string, notes []string) {
		root := t.TempDir()
		sh(t, root, base+`echo 'deb [signed-by=/usr/share/keyrings/new.gpg] http://both.example/apt stable main' >sources.list; echo mine >preferences.d/pin;`+script)
		files, notes := aptFilesFor(root, from)
		for _, f := range files {
			if err := writeAptFile(root, f); err != nil {
				t.Fatal(err)
			}
			written += f.Path + " " + sh(t, root, "head -1 ."+f.Path) + "\n"
		}
		if again, _ := aptFilesFor(root, from); len(again) > 0 {
			t.Errorf("a repetition writes %s", again[0].Path)
		}
		return written, notes
	}
	const want = `/usr/share/keyrings/maker.gpg key
/etc/apt/preferences.d/from-old_lan-pin theirs
/etc/apt/sources.list.d/from-old_lan-sources.list deb http://ftp.de.debian.org/debian trixie-backports main
/etc/apt/sources.list.d/maker.sources Types: deb
`
	if got, notes := prepared(""); got != want || len(notes) != 1 {
		t.Errorf("it writes\n%s%q", got, notes)
	}
	if got, notes := prepared("echo VERSION_CODENAME=forky >../os-release"); got != "" || len(notes) != 3 {
		t.Errorf("on another release it writes\n%s%q", got, notes)
	}
}
