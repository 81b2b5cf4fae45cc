package volumes

import (
	"path"
	"slices"
	"strings"
)

// aliases are the names of programs' directories that differ from the programs' own.
var aliases = map[string][]string{
	"postgres": {"postgresql"},
	"mariadbd": {"mariadb", "mysql", "mysqld"},
	"mysqld":   {"mysql"},
}

// stem returns a program's name without its version and role: "php" for php-fpm8.4, "redis" for redis-server.
func stem(program string) string {
	name := strings.TrimRight(program, "0123456789.")
	for _, role := range []string{"-server", "-fpm", "-cgi"} {
		name = strings.TrimSuffix(name, role)
	}
	return name
}

// NamesOf returns the names that these programs' directories may have.
func NamesOf(programs []string) (names []string) {
	for _, p := range programs {
		names = append(append(names, p, stem(p)), aliases[p]...)
	}
	return names
}

// isNamedAfter reports whether a directory has the name of one of the programs.
func isNamedAfter(dir string, programs []string) bool {
	return slices.Contains(NamesOf(programs), path.Base(dir))
}

// Directories that programs use without keeping anything open in them.
const (
	pages    = "/var/www/html"
	sessions = "/var/lib/php/sessions"
)

// visitors maps each directory that is used without open files to the programs that use it, named as stem returns them.
var visitors = map[string][]string{
	pages:    {"nginx", "apache", "httpd", "lighttpd", "caddy", "php"},
	sessions: {"php", "apache"},
}

// Visits reports whether a program may use a directory although it has nothing open there.
func Visits(program, dir string) bool { return slices.Contains(visitors[dir], stem(program)) }

// JavaCounters is the path prefix of the directory in which all JVMs of a user keep their counters.
const JavaCounters = "/tmp/hsperfdata_"

// clusterMark is in the data directory of every cluster of PostgreSQL. A host's clusters lie side by side.
const clusterMark = "global/pg_control"

// divided are directories whose subdirectories belong to different programs of a family, or to its packages.
var divided = []string{"/var/cache/postgresql", "/var/lib/apache2", "/var/lib/php", "/var/lib/prometheus"}
