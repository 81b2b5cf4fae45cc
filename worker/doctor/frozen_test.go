package doctor

import (
	"errors"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/internal/model/workload"
	"drover/worker/doctor/check"
)

func init() {
	maps.Copy(deeds, map[string]func() error{
		"orphan below a subreaper": func() error {
			return child("subreaper", nil)
		},
		"subreaper": func() error {
			return errors.Join(unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0), exec.Command("setsid", "sh", "-c", "sleep 600 &").Run())
		},
		"semaphore": func() error { return keep(unix.Eventfd(0, unix.EFD_SEMAPHORE)) },
		"posix lock": func() error {
			f, err := os.OpenFile("mapped", os.O_RDWR|os.O_CREATE, 0o600)
			return errors.Join(keep(f, err), unix.FcntlFlock(f.Fd(), unix.F_SETLK, &unix.Flock_t{Type: unix.F_RDLCK}))
		},
	})
}

// inGroup gives a tree a directory that lists it and others, as its cgroup would.
func inGroup(t *testing.T, tree engine.Tree, others ...int) engine.Tree {
	t.Helper()
	procs, err := check.TreeOf(tree.Pid)
	for _, p := range procs {
		others = append(others, p.Pid)
	}
	tree.Cgroup = t.TempDir()
	if err := errors.Join(err, os.WriteFile(filepath.Join(tree.Cgroup, "cgroup.procs"), []byte(strings.Trim(fmt.Sprint(others), "[]")), 0o600)); err != nil {
		t.Fatal(err)
	}
	return tree
}

func TestADumpFailsIfItsTreeWouldNotComeBack(t *testing.T) {
	for name, c := range map[string]struct {
		deeds, want                 string
		others                      []int
		shared, held, withoutInject bool
	}{
		"an ordinary tree":                  {deeds: "child,lock,mapped,posix lock,semaphore", held: true},
		"a process outside the service":     {deeds: "nothing", others: []int{os.Getpid()}, want: "would stay behind"},
		"a lost session":                    {deeds: "orphan below a subreaper", want: lostSession.Detail},
		"a shared lock in a move":           {deeds: "lock", shared: true, held: true, want: "other hosts see too"},
		"a shared lock in a checkpoint":     {deeds: "lock", shared: true},
		"a plain lock without injection":    {deeds: "posix lock,eventfd", withoutInject: true},
		"a mapped lock without injection":   {deeds: "mapped,posix lock", withoutInject: true, want: "would lose its locks"},
		"a semaphore without injection too": {deeds: "semaphore", withoutInject: true, want: "would lose an eventfd semaphore"},
	} {
		t.Run(name, func(t *testing.T) {
			tree, dir := victim(t, c.deeds)
			spec := adopted(func(s *workload.Spec) { s.Volumes = []workload.Volume{{Host: dir, Inside: dir, Shared: c.shared}} })
			err := frozen(spec, inGroup(t, tree, c.others...), c.held, !c.withoutInject)
			if c.want == "" && err != nil || c.want != "" && !(errors.Is(err, engine.ErrMoment) && strings.Contains(err.Error(), c.want)) {
				t.Errorf("got %v, want %q", err, c.want)
			}
		})
	}
}
