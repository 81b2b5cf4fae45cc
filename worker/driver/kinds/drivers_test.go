package kinds

import (
	"os"
	"os/exec"
	"path"
	"strconv"
	"strings"
	"testing"

	"drover/internal/model/workload"
	"drover/testenv/drivertest"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
	"drover/worker/driver/container/placeholder"
	"drover/worker/keeper"
)

func TestMain(m *testing.M) {
	if len(os.Args) > 1 && os.Args[1] == "keeper" {
		os.Exit(keeper.Main(os.Args[2:]))
	}
	if path.Base(os.Args[0]) == placeholder.Name {
		os.Exit(placeholder.Main(os.Args[1:]))
	}
	os.Exit(m.Run())
}

// samples has a workload for each driver, by the name of its package. One that is adopted is started first.
var samples = map[string]func(sh func(string) string) workload.Spec{
	"run": func(func(string) string) workload.Spec {
		return workload.Spec{Kind: workload.Run, Command: []string{"sleep", "inf"}}
	},
	"process": func(sh func(string) string) workload.Spec {
		pid, _ := strconv.Atoi(sh("setsid sleep inf <&- >&- 2>&- & echo $!"))
		return workload.Spec{Kind: workload.Adopt, Find: workload.Find{Pid: pid}}
	},
	"unit": func(sh func(string) string) workload.Spec {
		sh("systemd-run --quiet --service-type exec --unit sample sleep inf")
		return workload.Spec{Kind: workload.Adopt, Find: workload.Find{Unit: "sample"}}
	},
	"containers": func(sh func(string) string) workload.Spec {
		sh("podman run -d --name sample small sleep inf")
		return workload.Spec{Kind: workload.Adopt, Find: workload.Find{Container: "podman:sample"}, FindVolumes: true}
	},
}

const inside = "/usr/local/sbin/drivers.test"

// startedInside runs the test again on a test host with a container manager, unless it runs there.
// That many tests must pass.
func startedInside(t *testing.T, manager string, tests int) bool {
	if self, _ := os.Executable(); self != inside {
		h, err := hosttest.Bed(t).Host(t.Context(), "alpha", host.Options{Address: "10.77.0.1/24", Systemd: true, With: []string{manager}})
		if err == nil {
			err = h.Install(self, inside)
		}
		if err != nil {
			t.Fatal(err)
		}
		if manager == "podman" {
			hosttest.Image(t, h, "small", "/usr/bin/sleep")
		}
		said, err := h.Command(t.Context(), inside, "-test.v", "-test.run", t.Name()).CombinedOutput()
		if err != nil || strings.Count(string(said), "--- PASS") != tests {
			t.Fatalf("%v:\n%s", err, said)
		}
		return true
	}
	return false
}

// shell returns what runs a script that must succeed.
func shell(t *testing.T) func(script string) string {
	return func(script string) string {
		out, err := exec.CommandContext(t.Context(), "sh", "-ec", script).CombinedOutput()
		if err != nil {
			t.Fatalf("%s: %v: %s", script, err, out)
		}
		return strings.TrimSpace(string(out))
	}
}

func TestEveryDriverKeepsTheContract(t *testing.T) {
	if startedInside(t, "podman", len(samples)+1) {
		return
	}
	for _, d := range all {
		name := d.Name
		if name == "drill" || name == "pod" { // the tests of drills cover the one, and the other has its own
			continue
		}
		t.Run(name, func(t *testing.T) {
			if samples[name] == nil {
				t.Fatal("add a sample of its workloads")
			}
			sh := shell(t)
			s, dir := samples[name](sh), sh("mkdir /srv/"+name+"; echo /srv/"+name)
			if s.Name, s.Volumes = name, []workload.Volume{{Host: dir, Inside: dir}}; Driver(s).Name != name {
				t.Errorf("its workload goes to %s", Driver(s).Name)
			}
			drivertest.Run(t, d, s)
		})
	}
}
