package main

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/rogpeppe/go-internal/testscript"

	"drover/coordinator/api"
	"drover/internal/model/workload"
)

// happenings are what the script command "happen WHAT WORKLOAD [HOST]" does to a workload behind drover's back.
var happenings = map[string]func(w *api.Workload, host string){
	"move":   func(w *api.Workload, host string) { w.Owner, w.Migration = host, "" },
	"moving": func(w *api.Workload, _ string) { w.Migration = "m1" },
	"find":   func(w *api.Workload, _ string) { w.Spec = w.Spec.WithFound([]string{"/var/lib/found"}) },
	"crash":  func(w *api.Workload, _ string) { endTree(w, workload.OwnEnd(longAgo, 0, 11)) },
	"finish": func(w *api.Workload, _ string) { endTree(w, workload.OwnEnd(longAgo, 0, 0)) },
	"loop": func(w *api.Workload, _ string) {
		endTree(w, workload.End{Cause: workload.Crashed, Detail: "exit code 3", Restarting: true})
	},
	"old-exit": func(w *api.Workload, _ string) { w.Status.State, w.Status.ExitCode = workload.Exited, new(7) },
	"lose":     func(w *api.Workload, _ string) { w.Status.State = workload.Lost },
}

// TestServices runs the scripts in testdata/services, each against an empty cluster that keeps what it is told.
func TestServices(t *testing.T) {
	testscript.Run(t, testscript.Params{
		Dir:           "testdata/services",
		UpdateScripts: *update,
		Setup: func(env *testscript.Env) error {
			k := newKeeping(env.WorkDir)
			env.Values["cluster"] = k
			sample, err := os.ReadFile("../../configs/workloads.yaml")
			if err == nil {
				err = os.WriteFile(env.WorkDir+"/sample.yaml", sample, 0o600)
			}
			if err != nil {
				return err
			}
			return serve(env, k)
		},
		Cmds: map[string]func(*testscript.TestScript, bool, []string){"exits": exitsWith, "await": await,
			"happen": func(ts *testscript.TestScript, _ bool, args []string) {
				k := ts.Value("cluster").(keeping)
				k.mu.Lock()
				defer k.mu.Unlock()
				w, err := k.workload(args[1])
				ts.Check(err)
				happenings[args[0]](&w, args[len(args)-1])
				k.workloads[w.Name] = w
			},
		},
	})
}

// typed runs a command in this process, and returns its exit code and all of its output.
func (ty typist) typed(in string, words ...string) (int, string) {
	var said strings.Builder
	a := &app{in: strings.NewReader(in), out: &said, err: &said, width: func() int { return 80 }}
	return a.run(context.Background(), append([]string{"--config", ty.config}, words...)), said.String()
}

func TestAThousandDefinitionsAreAppliedAndWrittenBack(t *testing.T) {
	var file strings.Builder
	file.WriteString("x-usual: &usual {command: [serve], restart: always, protect: {every: 1h}}\nworkloads:\n")
	for i := range 1000 {
		fmt.Fprintf(&file, "- {<<: *usual, name: w%d, env: {N: %[1]d}, labels: {n: %[1]d}}\n", i)
	}
	withTypist(t, func(f *fake) api.Coordinator { return newKeeping(f.signs) }, func(ty typist) {
		if code, said := ty.typed(file.String(), "apply", "-"); code != 0 || !strings.HasSuffix(said, "\n2000 created\n") {
			t.Errorf("the first apply ends with %d and %q", code, said[max(0, len(said)-300):])
		}
		_, written := ty.typed("", "list", "--yaml")
		for _, text := range []string{file.String(), written} {
			if code, said := ty.typed(text, "apply", "-"); code != 0 || said != "2000 unchanged\n" {
				t.Errorf("applying %.60q again ends with %d and %.300q", text, code, said)
			}
		}
	})
}
