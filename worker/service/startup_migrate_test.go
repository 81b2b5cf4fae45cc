package service

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"drover/testenv/release/kept"
	"drover/worker/files"
	"drover/worker/files/volumes"
	"drover/worker/records"
	"drover/worker/resources"
)

func TestTheAssertionsOfEarlierReleasesBecomeConditions(t *testing.T) {
	for was, want := range map[string]string{
		"AssertPathExists=!/x\n# watchdog: 7\n":    "ConditionPathExists=!/x\n# watchdog: 7\n",
		"AssertPathExists=\nAssertPathExists=/p\n": "AssertPathExists=\nConditionPathExists=/p\n",
		"ConditionPathExists=/run/%n\n":            "ConditionPathExists=/run/%n\n",
	} {
		if got := string(withConditions([]byte(was))); got != want {
			t.Errorf("%q becomes %q, want %q", was, got, want)
		}
	}
}

func TestTheDataThatAServiceHasLeftUnderAnEarlierReleaseIsListed(t *testing.T) {
	r := records.Record{State: records.Gone, Service: records.Service{Data: []string{"/var/lib/db"}}}
	addOldData(&r)
	if !slices.Equal(r.OldData, r.Service.Data) {
		t.Errorf("its old data is %q", r.OldData)
	}
}

// Its worker was replaced while a volume came, or after it had come. The host's own file is "mine", and the service's "new".
func TestAVolumeThatTheFirstReleaseLeftIsTakenOver(t *testing.T) {
	for name, c := range map[string]struct {
		files         []string
		staged, aside string
		brought, came bool
	}{
		"staged beside files":       {files: []string{"db/mine", "db.drover-incoming/new"}, staged: "db.drover-incoming", came: true},
		"staged":                    {files: []string{"db.drover-incoming/new"}, staged: "db.drover-incoming", brought: true, came: true},
		"in its place, files aside": {files: []string{"db.drover-aside/mine", "db/new"}, aside: "db.drover-aside", brought: true, came: true},
		"nothing set aside yet":     {files: []string{"db/mine"}, aside: "db.drover-aside", brought: true},
		"accepted":                  {files: []string{"db/new"}, brought: true, came: true},
	} {
		t.Run(name, func(t *testing.T) {
			dir := t.TempDir()
			in := func(name string) string {
				if name == "" {
					return ""
				}
				return filepath.Join(dir, name)
			}
			anywhere := func(name string) bool {
				found, _ := filepath.Glob(in("*/" + name))
				return len(found) > 0
			}
			for _, file := range c.files {
				if err := errors.Join(os.MkdirAll(filepath.Dir(in(file)), 0o755), os.WriteFile(in(file), nil, 0o600)); err != nil {
					t.Fatal(err)
				}
			}
			hadFiles := anywhere("mine")
			v := volumes.Volume{Brought: c.brought, Staged: in(c.staged), Aside: in(c.aside)}
			v.Host = in("db")
			if err := migrateVolume(&v); err != nil {
				t.Fatal(err)
			}
			if files.Exists(in("db/new")) != c.came {
				t.Errorf("the service's files are in place: %t", !c.came)
			}
			if err := v.PutBack(); err != nil {
				t.Fatal(err)
			}
			if files.Exists(in("db/mine")) != hadFiles || anywhere("new") {
				t.Errorf("after it has left, the host has its own files: %t, and the service's: %t", files.Exists(in("db/mine")), anywhere("new"))
			}
		})
	}
}

func TestTheRecordsOfEveryReleaseAreConvertedInOneStep(t *testing.T) {
	for _, archive := range []string{"source", "target", "service"} {
		t.Run(archive, func(t *testing.T) {
			kept.Each(t, archive, func(t *testing.T, dir string) {
				dir = filepath.Join(dir, "var/lib/drover")
				stored, err := records.OpenStore(dir)
				if err != nil {
					t.Fatal(err)
				}
				had := stored.All()
				here := &resources.Host{Store: stored, Asides: resources.NewAsides(dir), Drill: true} // a drill leaves systemd alone
				h := bareHost(t, here)
				if err := h.migrateState(t.Context()); err != nil {
					t.Fatal(err)
				}
				saved, err := records.OpenStore(dir)
				if err != nil {
					t.Fatal(err)
				}
				for _, was := range had {
					r := stored.Get(was.Spec.Name)
					if r.State != was.State || r.Epoch != was.Epoch || r.Pid != was.Pid || r.HasEnded() && r.End == nil {
						t.Errorf("%+v has become %+v", was, r)
					}
					if format := saved.Get(was.Spec.Name).Format; format != records.Format {
						t.Errorf("%s is stored in format %d", was.Spec.Name, format)
					}
				}
			})
		})
	}
}
