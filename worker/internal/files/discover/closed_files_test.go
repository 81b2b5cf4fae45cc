package discover

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestADirectoryOfClosedFilesIsTakenRefusedOrNamed(t *testing.T) {
	list := strings.Fields
	for name, c := range map[string]struct {
		files, env, obstacle  string
		args, writes, earlier string
		isIdle, isRoot        bool
		taken, left, doubts   string
	}{
		"its environment names its user's":  {files: "/srv/app/@70", env: "/srv/app", isIdle: true, taken: "/srv/app"},
		"its environment names a file":      {files: "/var/lib/app/db@70", env: "/var/lib/app/db", taken: "/var/lib/app"},
		"only a part is its own":            {files: "/srv/app/code /srv/app/data/@70", env: "/srv/app/data", taken: "/srv/app/data"},
		"its user writes under its name":    {files: "/srv/app/@70 /srv/app/a/b@70", taken: "/srv/app"},
		"the old data of a namesake":        {files: "/srv/app/@70 /srv/app/a@70", isIdle: true},
		"it only reads there":               {files: "/srv/app/a /opt/jdk/b", env: "/srv/app /opt/jdk /"},
		"another name":                      {files: "/srv/uploads/@70 /data/a@70", env: "/data /srv/uploads", left: "/data /srv/uploads"},
		"another program uses it":           {files: "/srv/app/@70", env: "/srv/app", obstacle: "in use", doubts: "/srv/app"},
		"another user has a file there too": {files: "/srv/app/@70 /srv/app/a@33", env: "/srv/app", doubts: "/srv/app"},

		"a link leads out":    {files: "/srv/app/@70 /x/ /srv/app/l>/x", env: "/srv/app", doubts: "/x"},
		"a link to its logs":  {files: "/srv/app/@70 /var/log/app/a /srv/app/l>/var/log/app", env: "/srv/app", writes: "/var/log/app/a", taken: "/srv/app /var/log/app"},
		"a doubt elsewhere":   {files: "/srv/app/@70 /x/lock", env: "/srv/app", writes: "/x/lock", doubts: "/x"},
		"code that is shared": {files: "/srv/app/@70 /srv/app/run", args: "/srv/app /srv/app/run", obstacle: "in use", left: "/srv/app"},
		"code around data":    {files: "/srv/app/@70 /srv/app/run /srv/app/d/@70", args: "/srv/app /srv/app/run /srv/app/d", taken: "/srv/app"},
		"after a restart":     {files: "/srv/app/a /srv/b/", earlier: "/srv/app /srv/b /var/lib/app", isRoot: true, isIdle: true, taken: "/srv/app"},
		"in use since then":   {files: "/srv/app/a", earlier: "/srv/app", obstacle: "in use", isIdle: true, doubts: "/srv/app"},
		"root names them":     {files: "/srv/app/a /var/lib/app/a", env: "/srv/app /var/lib/app", isRoot: true, isIdle: true, taken: "/var/lib/app", left: "/srv/app"},
	} {
		owners := map[string]int{}
		tree := Tree{
			Names: []string{"app", ""}, Users: []int{70}, Pids: []int{7},
			Mentions: list(c.env), Args: list(c.args), Writes: list(c.writes), Earlier: list(c.earlier),
		}
		if c.isRoot {
			tree.Users = []int{0}
		}
		r, err := Find(t.Context(), tree, Host{
			Root:  rootWith(t, c.files, owners),
			Owner: func(file string) int { return owners[file] },
			Local: func(string) bool { return true },
			Wrote: func(int, time.Time) bool { return !c.isIdle },
			Obstacles: func(_ context.Context, dirs []string) ([]string, error) {
				return slices.Repeat([]string{c.obstacle}, len(dirs)), nil
			},
		})
		if err != nil || r.Splits != (c.doubts != "") || !slices.Equal(Paths(r.Doubts), list(c.doubts)) ||
			!slices.Equal(Paths(r.Taken), list(c.taken)) || !slices.Equal(Paths(r.Left), list(c.left)) {
			t.Errorf("%s: found %+v, %v", name, r, err)
		}
	}
}
