package workload

import (
	"testing"

	"github.com/google/go-cmp/cmp"

	"drover/internal/errs"
)

// The specs as their host has them: with what it has looked up and found.
var (
	foundDir = Volume{Host: "/var/lib/db", Inside: "/var/lib/db", Found: true}
	started  = Spec{
		Name: "db", Kind: Run, Command: []string{"db"}, User: "70:70", UserName: "postgres",
		Resolved: &Resolved{Image: &Image{Dir: "/app"}, Groups: []int{4}},
	}
	adopted = Spec{Name: "db", Kind: Adopt, Find: Find{Unit: "db"}, FindVolumes: true, Address: "10.0.0.5/24", Volumes: []Volume{foundDir}}
)

func TestWhatAnUpdateChangesAndWhetherItTakesARestart(t *testing.T) {
	named := Volume{Host: "/etc/db", Inside: "/etc/db"}
	for _, c := range []struct {
		what    string
		was     Spec
		change  func(*Spec)
		kept    func(*Spec) // how the result differs from was with the change; nil if it does not
		restart bool
	}{
		{"nothing", started, func(*Spec) {}, nil, false},
		{"an empty list for none", started, func(s *Spec) { s.Env = []string{} }, nil, false},
		{"the policy", started, func(s *Spec) { s.Restart = Always }, nil, false},
		{"a limit", started, func(s *Spec) { s.Limits.Memory = 1 << 30 }, nil, false},
		{"the command", started, func(s *Spec) { s.Command = []string{"db", "-v"} }, nil, true},
		{"the environment", started, func(s *Spec) { s.Env = []string{"A=b"} }, nil, true},
		{"a volume", started, func(s *Spec) { s.Volumes = []Volume{named} }, nil, true},
		{"the user", started, func(s *Spec) { s.User, s.UserName = "redis", "" }, func(s *Spec) { s.Resolved = &Resolved{Image: started.Resolved.Image} }, true},
		{"nothing of an adoption", adopted, func(*Spec) {}, nil, false},
		{"a volume of an adoption", adopted, func(s *Spec) { s.Volumes = []Volume{named} }, func(s *Spec) { s.Volumes = []Volume{named, foundDir} }, false},
		{"a directory that was found is named", adopted, func(s *Spec) { s.Volumes = []Volume{{Host: foundDir.Host, Inside: foundDir.Host}} }, nil, false},
	} {
		asked, want := c.was.WithFound(nil).Unresolved(), c.was
		c.change(&asked)
		if c.change(&want); c.kept != nil {
			c.kept(&want)
		}
		got, restart, err := c.was.Updated(asked)
		if err != nil || restart != c.restart || !got.Equal(want) {
			t.Errorf("%s: restart %t, %v\n%s", c.what, restart, err, cmp.Diff(want, got))
		}
	}
}

func TestAnUpdateMakesNoOtherWorkload(t *testing.T) {
	for _, c := range []struct {
		what   string
		was    Spec
		change func(*Spec)
		kind   errs.Kind
	}{
		{"the name", started, func(s *Spec) { s.Name = "other" }, errs.Conflict},
		{"the kind", started, func(s *Spec) { *s = adopted }, errs.Conflict},
		{"the root", started, func(s *Spec) { s.Rootfs = "/srv/root" }, errs.Conflict},
		{"the unit", adopted, func(s *Spec) { s.Find.Unit = "other" }, errs.Conflict},
		{"an adoption's address", adopted, func(s *Spec) { s.Address = "10.0.0.6/24" }, errs.Conflict},
		{"no command", started, func(s *Spec) { s.Command = nil }, errs.Invalid},
	} {
		asked := c.was
		c.change(&asked)
		if got, restart, err := c.was.Updated(asked); errs.KindOf(err) != c.kind || restart || !got.Equal(c.was) {
			t.Errorf("%s: %+v, restart %t, %v", c.what, got, restart, err)
		}
	}
}
