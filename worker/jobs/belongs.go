package jobs

import (
	"cmp"
	"path"
	"slices"
	"strconv"
	"strings"
	"unicode/utf8"

	"drover/worker/driver/container/compose"
	"drover/worker/driver/supervisor"
	"drover/worker/files/startfiles"
	"drover/worker/host/mounts"
)

// Service is what the jobs of a workload, or of another service, can be recognised by.
type Service struct {
	Name      string   // of the workload
	Unit      string   // or ""
	Container string   // its name, or ""
	Programs  []string // the names of its processes
	// Users are the accounts of its processes that exist for services. Logins are those that people use too.
	Users, Logins []string
	Dirs          []string // of its data
	Applications  []string // the directories of its code
	VariableFiles []string
	Ports         []int    // on which it listens
	Files         []string // its other start files
}

// Tie says how closely a job belongs to a service.
type Tie int

const (
	None    Tie = iota
	Related     // it may need the service
	Uses        // it works on the service's data, perhaps on others' too
	Clear       // it is the service's, unless it is another's just as clearly
	Starts      // it starts the service itself
)

// Candidate is a job of this host, with what it does.
type Candidate struct {
	Job
	Program startfiles.Program
	// Credentials are those of the service that it starts.
	Credentials []supervisor.Credential
	GatedBy     string // the workload whose gate it has, or ""
	Idle        bool   // it is a unit that is neither active nor enabled

	packaged        bool // it has come with a package
	transient       bool // it is a job of at(1), or a unit in /run
	requires, wants []string
	calls           []compose.Call // of compose
	text            string         // of the scripts that it runs
}

// clients lists the programs that use a server on their own host by default, by the name of the server's process.
var clients = map[string][]string{
	"postgres":     {"pg_dump", "pg_dumpall", "pg_basebackup", "pgbackrest", "psql", "vacuumdb", "reindexdb"},
	"mariadbd":     {"mysql", "mysqldump", "mariadb", "mariadb-dump", "mariabackup"},
	"mysqld":       {"mysql", "mysqldump"},
	"redis-server": {"redis-cli"},
	"mongod":       {"mongodump", "mongosh"},
}

// starter matches the commands whose first argument says what runs.
var starter = lazily(`^(cd|(ba|da)?sh|(python|php|ruby)[\d.]*|perl|node)$`)

var loopback = lazily(`(localhost|127\.0\.0\.1|\[::1\]):(\d+)`)

func wordsOf(text string) []string {
	return strings.FieldsFunc(text, func(r rune) bool { return strings.ContainsRune(" \t\n\"'`;|&()<>=", r) })
}

// TieTo says how closely c belongs to a service, and why.
func (c Candidate) TieTo(s Service) (tie Tie, why string) {
	var words []string
	if len(c.Program.Commands) > 0 {
		words = wordsOf(strings.Join(c.Program.Commands[0], " "))
	}
	switch {
	case s.Unit != "" && c.Starts == s.Unit:
		return Starts, "it starts " + s.Unit
	case c.Unit == "certbot.timer" && slices.ContainsFunc(s.Files, func(f string) bool { return strings.HasPrefix(f, "/etc/letsencrypt/") }):
		return Related, "it renews a certificate of " + s.Name
	case c.packaged:
		return None, ""
	}
	if why = c.clearTie(s, words); why != "" && c.CanFollow() {
		return Clear, why
	}
	words = append(words, wordsOf(c.text)...)
	used := dataTie(s, words)
	if used != "" && c.CanFollow() {
		return Uses, used
	}
	if why = cmp.Or(why, used, c.weakTie(s, words)); why == "" {
		return None, ""
	}
	return Related, why
}

// CanFollow reports whether a gate can switch the job, and JSON can hold its text.
func (c Candidate) CanFollow() bool {
	return !c.transient && c.Schedule != "@reboot" && (c.Script == "" || shellScript().MatchString(c.Script)) &&
		utf8.ValidString(c.Command+c.Script+strings.Join(c.Variables, ""))
}

func (c Candidate) clearTie(s Service, words []string) string {
	if s.Unit != "" && slices.Contains(c.requires, s.Unit) {
		return "it requires " + s.Unit
	}
	commands := c.commands()
	for _, name := range s.Users {
		if c.User == name || slices.ContainsFunc(commands, func(args []string) bool { return switchesTo(args, name) }) {
			return "it runs as " + name
		}
	}
	for _, file := range s.VariableFiles {
		if slices.Contains(c.Program.Files, file) {
			return "it reads " + file
		}
	}
	for _, args := range commands {
		if in := entered(args, s); in != "" {
			return "it runs in " + in
		}
	}
	if len(words) > 1 && starter().MatchString(path.Base(words[0])) {
		words = words[1:]
	}
	for _, at := range append(slices.Clone(words[:min(1, len(words))]), c.Program.Dir) {
		if startfiles.Within(s.Applications, at) {
			return "it runs from " + startfiles.ApplicationDir(at)
		}
	}
	return ""
}

// collections hold the data of many services. A job that names one may be a backup of the whole host.
var collections = []string{"/home", "/opt", "/srv", "/var", "/var/lib", "/var/lib/docker", "/var/lib/docker/volumes", "/var/spool"}

// holdsDataOf reports whether some of a service's lasting data lies below dir.
func holdsDataOf(s Service, dir string) bool {
	return slices.ContainsFunc(s.Dirs, func(data string) bool {
		return mounts.Below(path.Clean(dir), data) && !startfiles.Within([]string{"/run", "/tmp", "/var/cache", "/var/log", "/var/tmp", "/etc", "/usr"}, data)
	})
}

// dataTie says how the words of a job reach a service's data: by its files, its port or one of its clients.
func dataTie(s Service, words []string) string {
	for _, w := range words {
		if m := loopback().FindStringSubmatch(w); m != nil && slices.ContainsFunc(s.Ports, func(p int) bool { return strconv.Itoa(p) == m[2] }) {
			return "it names " + m[0]
		}
		isClient := slices.ContainsFunc(s.Programs, func(server string) bool { return slices.Contains(clients[server], path.Base(w)) })
		if isClient || path.IsAbs(w) && len(s.Dirs) > 0 && (namesData(s, path.Clean(w)) || namesData(s, mounts.Resolve(w))) {
			return "it names " + w
		}
	}
	return ""
}

// namesData reports whether a path lies in a service's data, or is a directory around it.
func namesData(s Service, at string) bool {
	return startfiles.Within(s.Dirs, at) || at != "/" && !slices.Contains(collections, at) && holdsDataOf(s, at)
}

func (c Candidate) weakTie(s Service, words []string) string {
	switch {
	case s.Unit != "" && slices.Contains(c.wants, s.Unit):
		return "it comes after " + s.Unit
	case slices.Contains(s.Logins, c.User):
		return "it runs as " + c.User
	}
	paths := slices.Concat(s.Applications, s.VariableFiles, s.Files)
	for _, w := range words {
		holdsData := slices.Contains(collections, path.Clean(w)) && holdsDataOf(s, w)
		if holdsData || w == s.Unit || w+".service" == s.Unit || w == s.Container || path.IsAbs(w) && startfiles.Within(paths, w) {
			return "it names " + w
		}
	}
	return ""
}
