package programs

import (
	"os"
	"strings"
	"testing"

	"drover/internal/model/workload"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

const definitions = `groups: [{name: pair, apart: host, moving: 1}]
workloads:
  - name: notes
    host: alpha
    command: [sh, -c, 'echo "$WORD $SECRET" >> /data/notes; cat /data/notes; exec sleep 1000']
    volumes: [/srv/notes:/data]
    env_file: notes.env
    env: {WORD: first}
    restart: on-failure
    labels: {tier: back}
    group: pair
    protect: {every: 1h}
  - {name: idle, command: sleep 1000, user: nobody, group: pair}
`

func definitionsAreApplied(t *testing.T, s *fixture.Cluster) {
	desk := s.Coordinators[0]
	write := func(name, text string) string {
		fixture.Check(t, os.WriteFile(desk.Path("/srv/"+name), []byte(text), 0o600))
		return "/srv/" + name
	}
	applies := func(file, want string, flags ...string) {
		t.Helper()
		if out := s.Do(t, append([]string{"apply", file}, flags...)...); !strings.Contains(out, want) || strings.Contains(out, "hunter2") {
			t.Fatalf("apply %s does not say %q, or says the secret:\n%s", file, want, out)
		}
	}
	write("notes.env", "SECRET=hunter2\n")
	file := write("site.yaml", definitions)
	applies(file, "\n4 created\n")
	if w := s.Workload(t, "idle"); w.Owner != "beta" {
		t.Errorf("its group has not kept idle away from alpha: it is on %s", w.Owner)
	}

	s.Move(t, "notes", "beta")
	s.Do(t, "stop", "idle")
	applies(file, "4 unchanged\n")
	for want, args := range map[string][]string{"3 unchanged\n": {"show", "notes", "--yaml"}, "4 unchanged\n": {"list", "--yaml"}} {
		applies(write("written.yaml", s.Do(t, args...)), want)
	}
	if w := s.Workload(t, "notes"); w.Owner != "beta" || w.Restarts != 0 || s.Workload(t, "idle").Status.State != workload.Exited {
		t.Errorf("something was moved or started:\n%s", s.Do(t, "list"))
	}

	write("site.yaml", strings.Replace(definitions, "first", "second", 1))
	applies(file, "service notes: would be updated and restarted\n  ~ env WORD\n", "--dry-run")
	applies(file, "service notes: updated and restarted\n  ~ env WORD\n")
	hosttest.Eventually(t, "the new tree has the new value, and the files of the old one", func() bool {
		return output(t, s, "notes") == "first hunter2\nfirst hunter2\nsecond hunter2\n"
	})
	applies(file, "4 unchanged\n")
	for _, name := range []string{"notes", "idle"} {
		s.Do(t, "rm", "--force", name)
	}
}

func aReadOnlyVolumeStaysSo(t *testing.T, s *fixture.Cluster) {
	on(t, s.Alpha, "mkdir /srv/pages /srv/uploads; echo a >/srv/pages/index; echo b >/srv/pages.conf")
	s.Do(t, "run", "pages", "--host", "alpha", "--volume", "/srv/pages:/pages:ro", "--volume", "/srv/uploads:/pages/uploads:rw",
		"--volume", "/srv/pages.conf:/pages.conf:ro", "--", "sh", "-c", "exec sleep 1000 </pages/index")
	const readOnly = "grep a /pages/index && grep b /pages.conf && touch /pages/uploads/new && ! touch /pages/new && ! touch /pages.conf"
	for _, command := range []string{
		"show pages", "migrate pages --to beta --probation 100ms", "restart pages", "migrate pages --to alpha --mode cold --probation 100ms",
		"protect pages --every 1h", "drill pages",
	} {
		s.Do(t, strings.Fields(command)...)
		s.Do(t, "exec", "pages", "--", "sh", "-c", readOnly)
		on(t, s.Member(t, s.Workload(t, "pages").Owner), "touch /srv/pages/index")
	}
	s.Do(t, "stop", "pages")
	s.Do(t, "recover", "pages")
	s.Do(t, "exec", "pages", "--", "sh", "-c", readOnly)
	s.Do(t, "update", "pages", "--volume", "/srv/pages:/pages")
	s.Do(t, "exec", "pages", "--", "touch", "/pages/new")
	s.Do(t, "rm", "--force", "pages")
}
