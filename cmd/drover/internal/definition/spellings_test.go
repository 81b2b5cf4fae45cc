package definition

import (
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"drover/internal/model/workload"
)

func TestTheSpellingsOfDockerSystemdAndKubernetesAreRead(t *testing.T) {
	for theirs, ours := range map[string]string{
		"protect: true":                                   "protect: {}",
		"labels: [tier=front, bare]":                      `labels: {tier: front, bare: ""}`,
		"limits: {cpu: 500m}":                             "limits: {cpu: 0.5}",
		"CPUQuota: 150%, MemoryMax: 1G, TasksMax: 90":     "limits: {cpu: 1.5, memory: 1GiB, pids: 90}",
		"cpus: '2', mem_limit: 512mb, pids_limit: 90":     "limits: {cpu: 2, memory: 512MiB, pids: 90}",
		"resources: {limits: {memory: 1Gi, cpu: 250m}}":   "limits: {cpu: 0.25, memory: 1GiB}",
		"MemoryMax: infinity":                             "",
		"restart: unless-stopped":                         "restart: always",
		"restartPolicy: OnFailure":                        "restart: on-failure",
		"restartPolicy: Never":                            "restart: no",
		"volumes: [/a:/b:rw, '/c:/d:ro,shared']":          "volumes: [/a:/b, /c:/d:shared:ro]",
		"user: null, dir: ~, protect: null, limits: NULL": "",
		"group: null":                                     `group: ""`,
		"environment: {A: 1}, working_dir: /a":            "env: [A=1], dir: /a",
		"env: [{name: A, value: null}, {name: B}]":        `env: {A: "", B: ""}`,
		"env: [{name: A, value: 010}]":                    "env: [A=010]",
		"network: n, ports: ['80:8080/tcp']":              "network: n, publish: ['80:8080']",
	} {
		got, err := read("services:\n  w: {command: x, " + theirs + "}")
		want, wrong := read(one("command: x, " + ours))
		if diff := cmp.Diff(want, got); err != nil || wrong != nil || diff != "" {
			t.Errorf("%s is not read as %s: %v, %v\n%s", theirs, ours, err, wrong, diff)
		}
	}
}

func TestASpellingWithoutAnEqualIsRefusedWithItsCause(t *testing.T) {
	for text, want := range map[string]string{
		"services: {web: {image: nginx}}":                     "drover adopt",
		"services: {web: {name: other, command: x}}":          "two names",
		"services: []\nworkloads: []":                         "already defined",
		"[Unit]\n[Service]\nExecStart=/bin/x\n":               "a unit of systemd",
		one("command: x, ports: [80]"):                        "the key network",
		one("comand: x"):                                      "but command",
		"apiVersion: v1\nkind: Pod":                           "kubectl",
		"```yaml\n" + one("command: x") + "```\n":             "copied from",
		one("command: x, restart: 'on-failure:3'"):            "without a limit",
		one("command: x, cpus: 1, limits: {cpu: 2}"):          "already defined",
		one("command: x, cpus: NaN"):                          "number of processors",
		one("command: x, env: [A=1], environment: [B=1]"):     "already defined",
		one("command: x, env: [{name: A, valueFrom: {}}]"):    "valueFrom",
		one("command: x, labels: [a=1, a=2]"):                 "twice",
		one("command: x, resources: {requests: {cpu: 1}}"):    "reserves nothing",
		one("command: x, volumes: [/a:/b:Z]"):                 "ro, rw and shared",
		one("command: x, volumes: ['/a:/b:ro,rw']"):           "both",
		one("command: x, volumes: [data:/b]"):                 "no named volumes",
		one("unit: a.service, host: alpha, volumes: [/a:ro]"): "adopted",
		one("unit: a.service, host: alpha, MemoryMax: 1G"):    "adopted",
	} {
		if _, err := read(text); !Is([]byte(text)) || err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s: %v, want %q", text, err, want)
		}
	}
}

func TestASizeWithTwoMeaningsIsRefused(t *testing.T) {
	if _, err := read(one("command: x, limits: {memory: 512M}")); err == nil || !strings.Contains(err.Error(), "512MiB") {
		t.Errorf("512M: %v", err)
	}
	for size, want := range map[string]int64{"512MB": 512e6, "512Mi": 512 << 20} {
		if f, err := read(one("command: x, limits: {memory: " + size + "}")); err != nil || f.Workloads[0].Spec.Limits.Memory != want {
			t.Errorf("%s: %+v, %v", size, f, err)
		}
	}
	if got := specSettings(workload.Spec{Limits: workload.Limits{Memory: 512e6}}).flow(); !strings.Contains(got, "memory: 512MB") {
		t.Errorf("a stored limit is written as %s", got)
	}
}
