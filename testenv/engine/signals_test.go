package engine_test

import (
	"os"
	"runtime"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/criu"
	"drover/internal/model/migration"
)

// signalsEnv gives a victim's last child one of the signalHabits.
const signalsEnv = "DROVER_ENGINETEST_SIGNALS"

// signalHabits are done again and again, on a thread that is not the main one.
var signalHabits = map[string]func(){
	"faults": func() {
		defer func() { _ = recover() }()
		*nowhere = 1
	},
	"stops and continues its parent": func() {
		unix.Kill(os.Getppid(), unix.SIGSTOP)
		unix.Kill(os.Getppid(), unix.SIGCONT)
		time.Sleep(50 * time.Microsecond)
	},
}

var nowhere *int

func init() {
	if habit := signalHabits[os.Getenv(signalsEnv)]; habit != nil && os.Getenv(victimEnv) == "2" {
		runtime.LockOSThread()
		go func() {
			for {
				habit()
			}
		}()
	}
}

func TestSignalsThatCannotBeBlockedHarmNoDump(t *testing.T) {
	onHost(t, func() {
		g := &ground{e: criu.New(criu.Config{Injector: startInjector})} // as a worker has it; without one, each attempt is a matter of chance
		for habit := range signalHabits {
			t.Run(habit, func(t *testing.T) {
				s := g.start(t, signalsEnv+"="+habit)
				for i := range 12 {
					images, err := os.Open(t.TempDir())
					must(t, err)
					defer images.Close()
					h, err := g.e.Dump(t.Context(), engine.DumpRequest{Tree: s.tree, Options: s.Options(), Images: images, FinalState: migration.Running})
					if err != nil {
						t.Fatalf("dump %d: %v; %d processes are left", i, err, len(s.Look(t)))
					}
					_, err = h.Commit(t.Context())
					must(t, err)
				}
				if left := len(s.Look(t)); left != victimKids+1 {
					t.Fatalf("%d processes are left", left)
				}
				s.Verify(t)
			})
		}
	})
}
