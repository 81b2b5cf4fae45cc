package discover

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"
)

func TestADirectoryOfClosedFilesIsTakenOrNamed(t *testing.T) {
	list := strings.Fields
	for name, c := range map[string]struct {
		files, env, obstacle string
		isIdle               bool
		taken, left          string
	}{
		"its environment names its user's":  {files: "/srv/app/@70", env: "/srv/app", isIdle: true, taken: "/srv/app"},
		"its environment names a file":      {files: "/var/lib/app/db@70", env: "/var/lib/app/db", taken: "/var/lib/app"},
		"only a part is its own":            {files: "/srv/app/code /srv/app/data/@70", env: "/srv/app/data", taken: "/srv/app/data"},
		"its user writes under its name":    {files: "/srv/app/@70 /srv/app/a/b@70", taken: "/srv/app"},
		"the old data of a namesake":        {files: "/srv/app/@70 /srv/app/a@70", isIdle: true},
		"it only reads there":               {files: "/srv/app/a /opt/jdk/b", env: "/srv/app /opt/jdk /"},
		"another name":                      {files: "/srv/uploads/@70 /data/a@70", env: "/data /srv/uploads", left: "/data /srv/uploads"},
		"another program uses it":           {files: "/srv/app/@70", env: "/srv/app", obstacle: "in use", left: "/srv/app"},
		"another user has a file there too": {files: "/srv/app/@70 /srv/app/a@33", env: "/srv/app", left: "/srv/app"},
	} {
		owners := map[string]int{}
		r, err := Find(t.Context(), Tree{Names: []string{"app", ""}, Users: []int{70}, Pids: []int{7}, Mentions: list(c.env)}, Host{
			Root:  rootWith(t, c.files, owners),
			Owner: func(file string) int { return owners[file] },
			Local: func(string) bool { return true },
			Wrote: func(int, time.Time) bool { return !c.isIdle },
			Obstacles: func(_ context.Context, dirs []string) ([]string, error) {
				return slices.Repeat([]string{c.obstacle}, len(dirs)), nil
			},
		})
		if err != nil || r.Splits || len(r.Doubts) > 0 || !slices.Equal(Paths(r.Taken), list(c.taken)) || !slices.Equal(Paths(r.Left), list(c.left)) {
			t.Errorf("%s: found %+v, %v", name, r, err)
		}
	}
}
