package prepare

import (
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	workerapi "drover/worker/api"
)

// interpreted matches the data that scripts of any language read.
const interpreted = `|ca-certificates|tzdata`

// modules lists what programs may load at any time, and do not keep open. A workload that runs such a program gets all of
// that which its owner has.
var modules = []struct {
	program, packages string // regular expressions
	files             string // a pattern for what the language's own installer adds
	locales           bool
}{
	{program: `python[0-9.]*|uwsgi.*`, packages: `python3|python3-.*|uwsgi-plugin-.*` + interpreted, files: "/usr/local/lib/python3*/dist-packages/*"},
	{program: `perl[0-9.]*`, packages: `perl|lib.*-perl` + interpreted, files: "/usr/local/share/perl"},
	{program: `php.*|apache2`, packages: `php[0-9.]*-.*` + interpreted},
	{program: `ruby[0-9.]*`, packages: `ruby-.*` + interpreted},
	{program: `node(js)?`, packages: `node-.*` + interpreted, files: "/usr/local/lib/node_modules/*"},
	{program: `lua.*`, packages: `lua-.*`},
	{program: `nginx`, packages: `libnginx-mod-.*|nginx-module-.*`},
	{program: `apache2`, packages: `libapache2-mod-.*`},
	{program: `postgres|pg_ctlcluster`, packages: `postgresql-[0-9]+(-.*)?|.*-postgresql-[0-9]+|locales-all`, locales: true},
	{program: `mariadbd`, packages: `mariadb-plugin-.*`},
}

// managers lists the packages and daemons of container managers, by the names of their commands.
var managers = map[string]struct {
	packages string
	daemons  []string
}{
	"docker": {`docker[.-].*|containerd.*|runc`, []string{"docker.service"}},
	"podman": {`podman|crun|runc|libcriu2|netavark|aardvark-dns|catatonit|nftables`, nil},
}

func whole(pattern string) *regexp.Regexp { return regexp.MustCompile(`^(` + pattern + `)$`) }

// installedLike returns the installed packages that match a pattern, without those for developers.
func (d database) installedLike(pattern string) []string {
	wanted, unwanted := whole(pattern), whole(`.*-(dev|doc|dbg|dbgsym)`)
	return slices.DeleteFunc(slices.Sorted(maps.Keys(d.packages)), func(name string) bool {
		return !d.packages[name].installed || !wanted.MatchString(name) || unwanted.MatchString(name)
	})
}

func (f *finder) addModules(program string) {
	for _, m := range modules {
		if !whole(m.program).MatchString(program) {
			continue
		}
		f.usesLocales = f.usesLocales || m.locales
		for _, name := range f.database.installedLike(m.packages) {
			f.Packages = append(f.Packages, workerapi.NeededPackage{Name: name, ModuleOf: program})
		}
		files, _ := filepath.Glob(m.files) // the patterns are valid
		for _, file := range files {
			if !strings.HasSuffix(file, "__pycache__") {
				f.add(file, inApplication)
			}
		}
	}
}

// addManager adds a container manager. A host that has its command, from whichever package, needs none of the owner's.
func (f *finder) addManager(name string) {
	m, known := managers[name]
	command := findProgram(name, "/usr/bin:"+systemPath)
	if !known || command == name {
		return
	}
	for _, p := range appendNew(f.database.installedLike(m.packages), f.owners[command]) {
		f.Packages = append(f.Packages, workerapi.NeededPackage{Name: p, For: command})
	}
	f.Daemons = append(f.Daemons, m.daemons...)
}
