package recovery

import (
	"context"
	"os"
	"regexp"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/model/workload"
)

// front asks whether the database can be reached from where the web server runs.
const front = `[{workload: web, command: "python3 -c 'import socket; socket.create_connection((\"10.77.0.50\", 7000), 1)'"}]`

// TestASiteComesUpInOrder has a host die with a database and a web server, whose probe needs the database. A plan brings
// both up; one that begins with the web server stops there. A plan goes on without its command.
func TestASiteComesUpInOrder(t *testing.T) {
	f := newField(t)
	for name, address := range map[string]string{"db": "10.77.0.50", "web": "10.77.0.51"} {
		f.Do(t, "run", name, "--host", "alpha", "--address", address+"/24", "--", "echo", "serve", "-listen", address+":7000")
		f.Do(t, "protect", name, "--every", "10s")
	}
	for _, name := range []string{"queue", "mail"} {
		f.Do(t, "run", name, "--host", "alpha", "--", "sleep", "3600")
		f.Do(t, "protect", name, "--every", "10s")
	}
	desk := f.Coordinators[0]
	plan := func(file, text string) string {
		t.Helper()
		if err := os.WriteFile(desk.Path("/root/"+file), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
		return "/root/" + file
	}
	site := plan("site.yaml", "groups:\n- {name: data, workloads: [{workload: db, tcp: 7000}]}\n- {name: front, workloads: "+front+"}\n")
	reversed := plan("reversed.yaml", "groups:\n- {workloads: "+front+", within: 2s}\n- workloads: [db]\n")
	alone := plan("alone.yaml", "groups:\n- {name: data, workloads: [{workload: db, tcp: 7000}]}\n- {name: front, workloads: [{workload: web, tcp: 7000}]}\n")

	drill, err := f.Drover(t.Context(), "drill", alone)
	if err != nil || !regexp.MustCompile(`(?m)^the whole +at most .* lost \(RPO\), all answers after .* \(RTO\)$`).MatchString(drill) {
		t.Errorf("the drill: %v\n%s", err, drill)
	}
	f.strike(t, f.Alpha, false)
	f.AwaitSilent(t, "alpha")
	off := []string{"--off", "alpha", "--reason", "a test has struck it"}
	says := func(what string, fails bool, want []string, args ...string) {
		t.Helper()
		out, err := f.Drover(t.Context(), append([]string{"recover"}, append(args, off...)...)...)
		if (err != nil) != fails {
			t.Errorf("%s: %v", what, err)
		}
		for _, line := range want {
			if !regexp.MustCompile("(?m)^" + strings.ReplaceAll(line, " ", " +")).MatchString(out) {
				t.Errorf("%s: it does not say %q", what, line)
			}
		}
		t.Logf("%s: %v\n%s", what, err, out)
	}
	says("before it begins", false, []string{`db alpha (beta|gamma) .* can be recovered$`, `web alpha`}, site, "--dry-run")
	says("in the wrong order", true, []string{`1 web failed (beta|gamma)`, `2 db not begun`}, reversed)
	for name, want := range map[string]string{"db": "alpha", "web": "beta gamma"} {
		if w := f.Workload(t, name); !strings.Contains(want, w.Owner) {
			t.Errorf("%s belongs to %s, not %s", name, w.Owner, want)
		}
	}
	says("in order", false, []string{`data db works (beta|gamma)`, `front web ran already (beta|gamma)`}, site)
	says("again", false, []string{`data db ran already`, `front web ran already`}, site)
	recovered := func(w api.Workload) bool { return w.Owner != "alpha" && w.Status.State == workload.Running }
	for _, name := range []string{"db", "web"} {
		if w := f.Workload(t, name); !recovered(w) {
			t.Errorf("%s is %s on %s", name, w.Status.State, w.Owner)
		}
	}
	f.answers(t) // db

	// The command is killed while its first stage is being probed, and the leader goes on.
	slow := plan("slow.yaml", "groups:\n- workloads: [{workload: queue, command: sleep 3}]\n- workloads: [mail]\n")
	terminal, kill := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		f.Drover(terminal, append([]string{"recover", slow}, off...)...)
	}()
	f.AwaitWorkload(t, "queue", "the first stage runs", recovered)
	kill()
	<-ended
	f.AwaitWorkload(t, "mail", "the second stage runs", recovered)
	for _, name := range []string{"db", "web", "queue", "mail"} {
		f.Do(t, "rm", name, "--force")
	}
}
