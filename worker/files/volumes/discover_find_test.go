package volumes

import (
	"context"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"testing"
)

// rootWith makes files: "/a/file", "/a/directory/", "/link>/target", "/file=content"; "@70" at the end names an owner.
func rootWith(t *testing.T, files string, owners map[string]int) string {
	t.Helper()
	root, err := filepath.EvalSymlinks(t.TempDir())
	must := func(err error) {
		if err != nil {
			t.Fatal(err)
		}
	}
	must(err)
	for file := range strings.FieldsSeq(files) {
		file, owner, owned := strings.Cut(file, "@")
		file, to, isLink := strings.Cut(file, ">")
		file, content, _ := strings.Cut(file, "=")
		must(os.MkdirAll(filepath.Dir(root+file), 0o755))
		if isLink {
			must(os.Symlink(root+to, root+file))
		} else if !strings.HasSuffix(file, "/") {
			must(os.WriteFile(root+file, []byte(content), 0o644))
		}
		if uid, _ := strconv.Atoi(owner); owned {
			owners[filepath.Clean(file)] = uid
		}
	}
	return root
}

type findCase struct {
	name, files                                       string
	program, writes, cwd, args, sockets, unit, volume string
	changed, kept, busy, remote                       string
	taken, blocked                                    string
}

const (
	mainCluster = "/var/lib/postgresql/17/main"
	clusters    = mainCluster + "/global/pg_control /var/lib/postgresql/17/other/global/pg_control /var/log/postgresql/log /run/postgresql/ "
	web         = "/var/log/nginx/log /var/lib/nginx/ /var/www/html/page@1000 /var/www/other/"
)

var findCases = []findCase{
	{name: "a program's name alone takes nothing", files: "/var/lib/redis/dump /srv/job/", program: "redis-server", cwd: "/srv/job"},
	{name: "its directory behind a link", files: "/srv/redis/dump /var/lib/redis>/srv/redis", program: "redis-server", cwd: "/srv/redis", taken: "/srv/redis"},
	{name: "a socket alone takes nothing", files: clusters, program: "postgres", sockets: "/run/postgresql/s"},
	{name: "no general directory is taken, but the files in it", files: "/srv/x /tmp/x /home/u/x /etc/a/x", writes: "/srv/x /tmp/x /home/u/x /etc/a/x", taken: "/home/u/x /srv/x"},
	{name: "a single log and a lock", files: "/var/log/x.1 /var/lib/x/ /run/lock/y", writes: "/var/log/x.1 /run/lock/y", taken: "/run/lock/y /var/log/x"},
	{name: "the host's logs stay, and those of others", files: "/var/log/syslog /var/log/x", writes: "/var/log/syslog /var/log/x", busy: "/var/log/x"},
	{name: "one file takes the whole directory", files: "/var/lib/mysql/db/t", program: "mariadbd", writes: "/var/lib/mysql/db/t", taken: "/var/lib/mysql"},
	{name: "a log takes the closed data too", files: "/var/log/a/log /var/lib/a/db /run/a/", program: "a", writes: "/var/log/a/log", taken: "/run/a /var/lib/a /var/log/a"},
	{name: "the working directory is its state", files: "/var/lib/redis/dump", program: "redis-server", cwd: "/var/lib/redis", taken: "/var/lib/redis"},
	{name: "its user's directory", files: "/srv/q/@70 /srv/q/a /srv/q/b", writes: "/srv/q/a", taken: "/srv/q"},
	{name: "a directory with its files only", files: "/srv/q/db /srv/q/app", writes: "/srv/q/db", args: "/srv/q/app", taken: "/srv/q"},
	{name: "a unit's directories", files: "/var/lib/x/y/ /run/x/", unit: "/var/lib/x/y /run/x", taken: "/run/x /var/lib/x/y"},
	{name: "a runtime directory takes no other", files: "/run/x/ /srv/w/@70", unit: "/run/x", cwd: "/srv/w", taken: "/run/x"},
	{name: "one cluster of two", files: clusters, program: "postgres", cwd: mainCluster + " /var/lib/postgresql", writes: "/var/log/postgresql/log",
		taken: "/run/postgresql " + mainCluster + " /var/log/postgresql"},
	{name: "one part of a family's directory", files: "/var/lib/prometheus/metrics2/wal/0 /var/lib/prometheus/alertmanager/", program: "prometheus",
		writes: "/var/lib/prometheus/metrics2/wal/0", taken: "/var/lib/prometheus/metrics2"},
	{name: "a web server's state", files: web, program: "nginx", writes: "/var/log/nginx/log", taken: "/var/lib/nginx /var/log/nginx"},
	{name: "sessions that it changes", files: sessions + "/s@70 /var/lib/php/modules/", program: "php8.4", changed: sessions, taken: sessions},
	{name: "an idle program's own directory", files: "/var/lib/redis/@70 /var/lib/other/@70", program: "redis-server", taken: "/var/lib/redis"},
	{name: "a working directory is no volume", files: "/srv/site/index", cwd: "/srv/site"},
	{name: "nor what it only reads", files: "/var/log/a/log /opt/jdk/", writes: "/var/log/a/log", args: "/opt/jdk", taken: "/var/log/a"},
	{name: "uploads, with what its user owns around them", files: "/data/up/@70 /data/up/2027/@70 /data/x/", changed: "/data/up/2027", taken: "/data/up"},
	{name: "data in a home", files: "/home/u/@70 /home/u/app/@70 /home/u/app/db/@70", changed: "/home/u/app/db", taken: "/home/u/app"},
	{name: "no login, no settings and no compiled code", files: "/home/u/.ssh/ /etc/a/ /opt/a/__pycache__/", changed: "/home/u/.ssh /etc/a /opt/a/__pycache__"},
	{name: "what other hosts see stays", files: "/srv/q/db", writes: "/srv/q/db", remote: "/srv"},
	{name: "what is set aside does not count", files: "/srv/q/db /srv/q/.drover-set-aside/x@33", writes: "/srv/q/db", taken: "/srv/q"},
	{name: "a link into a volume", files: clusters + "/wal/ " + mainCluster + "/pg_wal>/wal", program: "postgres", cwd: mainCluster, volume: "/wal", taken: mainCluster},
	{name: "data behind a link", files: "/var/log/a/log /disk/a/ /var/lib/a>/disk/a", writes: "/var/log/a/log", taken: "/disk/a /var/log/a"},
	{name: "data in an unusual place", files: "/var/log/a/log /data/aof/1", writes: "/var/log/a/log /data/aof/1", cwd: "/data", taken: "/data /var/log/a"},
	{name: "closed data in an unusual place", files: "/var/log/a/log /data/@70", writes: "/var/log/a/log", args: "/data", taken: "/data /var/log/a"},
	{name: "a cluster in an unusual place", files: "/db/global/pg_control /db/base/1", writes: "/db/base/1", taken: "/db"},
	{name: "its part of a directory of many", files: "/srv/all/a/db /srv/all/b/db", writes: "/srv/all/a/db", taken: "/srv/all/a"},
	{name: "no directory of the host", files: "/var/lib/dpkg/lock", program: "dpkg", writes: "/var/lib/dpkg/lock"},
	{name: "none that has a volume in it", files: "/var/lib/a/db /var/lib/a/v/", program: "a", writes: "/var/lib/a/db", volume: "/var/lib/a/v"},
	{name: "a directory that others use is copied", files: web, program: "nginx", writes: "/var/log/nginx/log", busy: "/var/lib/nginx", taken: "/var/log/nginx"},

	{name: "one that it writes and others use", files: web, program: "nginx", writes: "/var/log/nginx/log", busy: "/var/log/nginx",
		taken: "/var/lib/nginx", blocked: "/var/log/nginx"},
	{name: "a runtime directory that others use", files: clusters, program: "postgres", cwd: mainCluster, writes: "/var/log/postgresql/log",
		busy: "/run/postgresql", taken: mainCluster + " /var/log/postgresql", blocked: "/run/postgresql"},
}

func TestTheDirectoriesOfATreesDataBecomeVolumes(t *testing.T) {
	list := strings.Fields
	for _, c := range findCases {
		t.Run(c.name, func(t *testing.T) {
			owners := map[string]int{}
			r, err := Discover(t.Context(), SearchedTree{
				Programs: list(c.program), Users: []int{70}, Writes: list(c.writes), Filled: list(c.writes), Sockets: list(c.sockets),
				Cwds: list(c.cwd), Args: list(c.args), UnitDirs: list(c.unit), Volumes: list(c.volume + " " + c.kept), Kept: list(c.kept),
				Changed: list(c.changed),
			}, SearchedHost{
				Root:  rootWith(t, c.files, owners),
				Owner: func(file string) int { return owners[file] },
				Local: func(dir string) bool { return !below(list(c.remote), dir) },
				Obstacles: func(_ context.Context, dirs []string) ([]string, error) {
					why := make([]string, len(dirs))
					if i := slices.Index(dirs, c.busy); i >= 0 {
						why[i] = "it is in use"
					}
					return why, nil
				},
			})
			if err != nil || !slices.Equal(DiscoveredPaths(r.Taken), list(c.taken)) || !slices.Equal(DiscoveredPaths(r.Blocked), list(c.blocked)) {
				t.Errorf("found %+v, %v", r, err)
			}
		})
	}
}
