package definition

import (
	"errors"
	"fmt"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
	"unicode/utf8"

	"github.com/google/go-cmp/cmp"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/retention"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

var secrets = Secrets{
	Lookup: func(key string) (string, bool) { return "secret", key == "SET" },
	File: func(path string) ([]string, error) {
		if path != "a.env" {
			return nil, errors.New("there is no " + path)
		}
		return []string{"A=filed", "B=filed"}, nil
	},
}

func read(text string) (File, error) { return Read("f", []byte(text), secrets) }

// one returns a file that defines the workload w with these keys.
func one(keys string) string { return "workloads:\n- {name: w, " + keys + "}\n" }

func TestTextStaysText(t *testing.T) {
	f, err := read(one(`command: [run, 010, 1.10, no, null, ~, 1e3, 2026-01-02, " a ", ""], user: 0755, restart: no, ` +
		`env_file: a.env, env: {B: null, C: 0x10, D: "", SET: }`))
	if err != nil {
		t.Fatal(err)
	}
	want := defaults(false, "")
	want.Name, want.User, want.Command = "w", "0755", []string{"run", "010", "1.10", "no", "null", "~", "1e3", "2026-01-02", " a ", ""}
	want.Env = []string{"A=filed", "B=null", "C=0x10", "D=", "SET=secret"}
	if diff := cmp.Diff(want, f.Workloads[0].Spec); diff != "" {
		t.Error(diff)
	}
}

func TestOtherSpellingsMeanTheSame(t *testing.T) {
	want, _ := read(one("command: [a, b], env: {A: 1, SET: }, volumes: [/a:/b], restart: always, io_uring: true"))
	for _, text := range []string{
		one("command: a  b, env: [A=1, SET], volumes: /a/:/b/, restart: Always, io-uring: yes"),
		"x-a: &a {command: c, io_uring: on}\nx-b: &b {<<: *a, env: {A: 1, SET: }}\n" + one("command: [a, b], <<: [*b, {restart: always}], volumes: [/a:/b]") + "---\n",
		`{"workloads": [{"name": "w", "command": ["a", "b"], "env": ["A=1", "SET"], "volumes": ["/a:/b"], "restart": "always", "io_uring": true}]}`,
	} {
		if got, err := read(text); !Is([]byte(text)) || err != nil || !got.Workloads[0].Spec.Equal(want.Workloads[0].Spec) {
			t.Errorf("%s is read as %+v, %v", text, got, err)
		}
	}
}

func TestMistakesAreNamedBrieflyAndWithoutSecrets(t *testing.T) {
	bomb := "x-0: &a0 {command: x}\n"
	for i := 1; i < 12; i++ {
		bomb += fmt.Sprintf("x-%d: &a%[1]d {<<: [%s]}\n", i, strings.Repeat(fmt.Sprintf("*a%d, ", i-1), 9))
	}
	const two = "workloads:\n- {name: a, command: x, %s}\n- {name: b, command: x, %s}"
	for text, want := range map[string]string{
		one("command: x, volume: /a:/b"):                `line 2: a service has no key "volume", but volumes`,
		one("command: x, command: y"):                   "already defined",
		one("command: x, env_file: a.env, env-file: b"): "already defined",
		one("command: x, user: "):                       "user has no value",
		one("command: sh -c 'a b'"):                     "no shell reads",
		one("command: [echo, {a: b}]"):                  "put it in quotes",
		one("command: [test, !x y]"):                    "needs quotes",
		one("host: alpha"):                              "needs a command",
		one("unit: a, env: {A: secret}"):                "cannot set its env",
		one("command: x, env: {UNSET: }"):               "not set in your environment",
		one("command: x, env: [=secret]"):               "name is empty",
		one("command: x, env: {A=secret: }"):            "has = or a space",
		one("command: x, env_file: b.env"):              "there is no b.env",
		one("command: x, restart: often"):               "no, on-failure or always",
		one("command: x, limits: {cpu: two}"):           "number of processors",
		one("command: x, limits: {pids: 2.5}"):          "whole number",
		one("command: x, labels: {a b: c}"):             "a b",
		one("command: x, group: Front"):                 "cannot name a group",
		one("command: x, protect: 1m"):                  "protect must have the form",
		one("command: x, protect: {every: 60}"):         "no unit",
		one("command: x, protect: {lease: 5s}"):         "needs auto",
		one("command: x, protect: {with: w}"):           "with itself",
		one("command: x") + "- {name: w, command: y}":   "line 3: the service in line 2 has the name w too",
		one("command: x") + "---\n" + one("command: y"): "more than one document",
		one("command: x") + "migrations: []":            `no key "migrations"`,
		"groups: [{name: g}, {name: g}]":                "defined twice",
		"workloads: [{command: x}]":                     "has no name",
		"workloads: [&a {<<: *a}]":                      "nested",
		bomb + one("<<: *a11"):                          "larger than 64 MiB",

		fmt.Sprintf(two, "address: 10.0.0.5/24", "address: 10.0.0.5/16"):        "the address 10.0.0.5 too",
		fmt.Sprintf(two, "protect: {with: b}", "protect: {}"):                   "a and b protect b in different ways",
		fmt.Sprintf(two, "protect: {with: b}", "protect: {with: a, every: 1h}"): "different ways",
		"workloads: [" + strings.Repeat("{}, ", MaxWorkloads+1) + "]":           "at most 10000",
		"workloads: [" + strings.Repeat("{nome: a}, ", MaxWorkloads) + "]":      "and 9990 more",
		"workloads: [{name: " + strings.Repeat("n", 100_000) + ", command: x}]": "cannot name a service",
	} {
		_, err := read(text)
		if err == nil {
			t.Errorf("%.80q is taken", text)
		} else if said := errs.Bounded(err).Error(); errs.KindOf(err) != errs.Invalid || !strings.Contains(said, want) || strings.Contains(said, "secret") || len(said) > 5000 {
			t.Errorf("%.80q: %.300s", text, said)
		}
	}
}

func TestAPlanIsNoDefinition(t *testing.T) {
	for _, text := range []string{"", "name: workloads\nmigrations: [{workload: web, to: beta}]", "migrations: [", "- workloads"} {
		if Is([]byte(text)) {
			t.Errorf("%q is taken for definitions", text)
		}
	}
}

// readBack writes a workload, and reports what applying the result would change.
func readBack(t *testing.T, w api.Workload, values bool) {
	t.Helper()
	var text strings.Builder
	Write(&text, []api.Workload{w}, nil, values)
	f, err := read(text.String())
	if err != nil {
		t.Fatalf("%v:\n%s", err, &text)
	}
	got := f.Workloads[0]
	got.Spec.Env, _ = got.envFor(w.Spec.Env)
	if !Aligned(got.Spec, w.Spec).Equal(w.Spec.WithFound(nil).Unresolved()) || got.Labels.String() != w.Labels.String() ||
		w.Protection != nil && !w.Protection.Same(*got.Protection) {
		t.Errorf("%+v is read back as %+v from\n%s", w, got, &text)
	}
}

func TestWhatIsWrittenHasAllOfAWorkload(t *testing.T) {
	keep, _ := retention.Parse("90m,24x1h")
	protections := []*api.Protection{
		{Every: 90 * time.Minute, Keep: keep, To: []string{"b", "a"}, Copies: 2, With: []string{"y", "x"}, Lease: 1500 * time.Millisecond * 2, OrFilesOnly: true, Since: time.Now(),
			Offsite: &workerapi.Offsite{Target: "s3://backups/a b", Every: time.Hour, Keep: keep},
			Probing: api.Probing{Within: time.Minute, Probes: []workerapi.Probe{{TCP: "[::1]:80"}, {HTTP: "80/a?b"}, {Command: []string{"sh", "-c", "a | b"}}}}},
		{Every: time.Hour, Copies: 1, HoldOutput: true, Offsite: &workerapi.Offsite{Target: "/mnt/far", Every: time.Minute}},
	}
	specs := []workload.Spec{
		{Kind: workload.Run, Command: []string{"sh", "-c", "a\n\tb # \u202e"}, Tmp: workload.Hosts, Run: workload.Own, Init: true, NoIOUring: true, Restart: workload.Always},
		{
			Kind: workload.Run, Env: []string{"A=b=c", "B=", "C= #"}, Dir: "/a b", User: "7:7", UserName: "lp", Rootfs: "/srv/image:v1", Tmp: workload.Own,
			Address: "fd00::5/64", Gateway: "fd00::1", Link: "eth1", Limits: workload.Limits{Memory: 1<<30 + 1, CPU: 0.01, Pids: 99, CPUWeight: 7},
			FindVolumes: true, Resolved: &workload.Resolved{Groups: []int{7}},
			Volumes: []workload.Volume{{Host: "/nas", Inside: "/n", Shared: true, ReadOnly: true}, {Host: "/srv/x", Inside: "/srv/x", Found: true}},
		},
		{Kind: workload.Run, Command: []string{"of-the-first-release"}},
		{Kind: workload.Adopt, Find: workload.Find{Unit: `a\x2db@1.service`}, Volumes: []workload.Volume{{Host: "/a:b", Inside: "/a:b"}}},
		{Kind: workload.Adopt, Find: workload.Find{Container: "podman:web"}, FindVolumes: true, Fallback: workload.MoveCold},
		{Kind: workload.Adopt, Find: workload.Find{Cgroup: "/web.slice"}, ResetConnections: true, Jobs: []string{"a.timer:stay", "/etc/crontab#a b"}},
		{Kind: workload.Adopt, Find: workload.Find{Pid: 1}, Revision: 3, Accepted: []string{"differs:/etc/a b", "stays:/srv/x"}},
		{Kind: workload.Run, Command: []string{"x"}, Tmp: workload.Own, Run: workload.Hosts, Network: "inner", Address: "fd00::5/128", Publish: []workload.Port{{Host: 80, Inside: 8080}, {Host: 53, Inside: 53, UDP: true}}},
	}
	for i, field := range reflect.VisibleFields(reflect.TypeFor[workload.Spec]()) {
		if field.Name != "Name" && field.Name != "Pod" && !slices.ContainsFunc(specs, func(s workload.Spec) bool { return !reflect.ValueOf(s).Field(i).IsZero() }) {
			t.Errorf("no spec here has the field %s: give it a key", field.Name)
		}
	}
	for _, field := range reflect.VisibleFields(reflect.TypeFor[api.Protection]()) {
		if !slices.ContainsFunc(protections, func(p *api.Protection) bool { return !reflect.ValueOf(*p).FieldByIndex(field.Index).IsZero() }) {
			t.Errorf("no protection here has the field %s: give it a key", field.Name)
		}
	}
	for i, spec := range specs {
		spec.Name = "null"
		w := api.Workload{Name: spec.Name, Spec: spec, Labels: map[string]string{"a.b/c": "", "no": "1.0"}, Protection: protections[i%2]}
		readBack(t, w, true)
		readBack(t, w, false)
	}
}

func TestAContainerOfAPodIsNotWritten(t *testing.T) {
	var text strings.Builder
	Write(&text, []api.Workload{{Name: "pod-a", Spec: workload.Spec{Kind: workload.Adopt, Pod: &workload.Pod{}}}}, nil, false)
	if text.String() != "workloads: []\n" {
		t.Errorf("got %q", text.String())
	}
}

// FuzzRead: a file is refused, or what it defines is written as it was read. So is any text as an argument or a value.
func FuzzRead(f *testing.F) {
	f.Add(one("command: [a, 'b c'], env: {A: 1}, volumes: [/a:/b], limits: {memory: 1GiB}, protect: {every: 5m, probes: {tcp: 80}}"))
	f.Add("x-a: &a {unit: a}\n" + one("<<: *a, labels: {a: b}"))
	f.Fuzz(func(t *testing.T, text string) {
		file, _ := read(text)
		for _, w := range file.Workloads {
			readBack(t, api.Workload{Name: w.Spec.Name, Spec: w.Spec, Labels: w.Labels, Protection: w.Protection}, true)
		}
		if spec := defaults(false, ""); utf8.ValidString(text) { // JSON carries no other
			spec.Name, spec.Command, spec.Env = "w", []string{"x", text}, []string{"A=" + text}
			readBack(t, api.Workload{Name: "w", Spec: spec}, true)
		}
	})
}
