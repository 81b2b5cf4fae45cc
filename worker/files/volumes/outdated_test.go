package volumes

import (
	"os"
	"path/filepath"
	"slices"
	"testing"

	"drover/internal/model/workload"
	"drover/worker/host/mounts"
)

func TestAnOutdatedCopyLeavesItsPathAndReturnsDespiteCrashes(t *testing.T) {
	for name, c := range map[string]struct {
		file   string // the volume, if it is a single file in the ground's
		within bool
		pinned []string
		files  []string
		stay   []string
	}{
		"a directory":     {files: []string{"a", "b/c"}},
		"a mount point":   {within: true, files: []string{"a", "b/c", "lost+found/x"}, stay: []string{"lost+found/x"}},
		"a single file":   {file: "db", files: []string{"db", "db-wal", "other"}, stay: []string{"other"}},
		"a login's home":  {files: []string{"a", ".ssh/authorized_keys"}, stay: []string{".ssh/authorized_keys"}},
		"a shared volume": {pinned: []string{"b/own"}, files: []string{"a", "b/c", "b/own/d"}, stay: []string{"b/own/d"}},
	} {
		t.Run(name, func(t *testing.T) {
			for crash, whole := 0, false; !whole; crash++ {
				g := newGround(t)
				g.write(c.files...)
				was := g.tree()
				var pinned []string
				for _, pin := range c.pinned {
					pinned = append(pinned, filepath.Join(g.host, pin))
				}
				v := Volume{Volume: workload.Volume{Host: filepath.Join(g.host, c.file)}, File: c.file != ""}
				plans, err := v.PlanOutdated(mounts.Table{}, pinned)
				if err == nil && c.within {
					err = plans[0].StayWithin()
				}
				if err != nil {
					t.Fatal(err)
				}
				each := func(step func(*Outdated) error) func() {
					return func() {
						for i := range plans {
							if err := step(&plans[i]); err != nil {
								t.Fatalf("after %d changes: %v", crash, err)
							}
						}
					}
				}
				whole = until(crash, each((*Outdated).MoveOut))
				each((*Outdated).MoveOut)()
				for _, file := range c.files {
					if _, err := os.Stat(filepath.Join(g.host, file)); (err == nil) != slices.Contains(c.stay, file) {
						t.Fatalf("after %d changes, %s: %v; the files are\n%s", crash, file, err, g.tree())
					}
				}
				whole = until(crash, each((*Outdated).PutBack)) && whole
				each((*Outdated).PutBack)()
				if is := g.tree(); is != was {
					t.Fatalf("after %d changes the files are\n%s\nand were\n%s", crash, is, was)
				}
			}
		})
	}
}

func TestWhatAHostNeedsKeepsItsPath(t *testing.T) {
	for v, stays := range map[workload.Volume]bool{
		{Host: "/var/lib/redis", Found: true}: false,
		{Host: "/var/log/redis", Found: true}: true,
		{Host: "/var/log/audit-trail"}:        false,
		{Host: "/run/redis"}:                  true,
		{Host: "/etc/nginx"}:                  false,
		{Host: "/etc/ssl", ReadOnly: true}:    true,
		{Host: "/srv/pages", ReadOnly: true}:  false,
		{Host: "/usr/share/zoneinfo"}:         true,
		{Host: "/usr/local/app"}:              false,
		{Host: "/tmp"}:                        true,
	} {
		if got := (&Volume{Volume: v}).MustStay(); got != stays {
			t.Errorf("%+v stays: %t", v, got)
		}
	}
}
