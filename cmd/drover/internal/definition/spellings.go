package definition

import (
	"fmt"
	"math"
	"regexp"
	"strconv"
	"strings"
)

// otherKeys maps keys of compose, systemd and Kubernetes to the keys that mean the same here.
var otherKeys = map[string]string{
	"services":    "workloads",
	"environment": "env", "EnvironmentFile": "env_file",
	"working_dir": "dir", "workingDir": "dir", "WorkingDirectory": "dir",
	"restartPolicy": "restart", "Restart": "restart",
	"User":  "user",
	"ports": "publish",
	"cpus":  "cpu", "CPUQuota": "cpu",
	"pids_limit": "pids", "TasksMax": "pids",
	"CPUWeight": "cpu_weight",
}

const (
	adoptContainers = "drover starts no containers: start them with docker or podman, and then run drover adopt --all"
	wholeCommand    = "write the program and all its arguments in command"
	oneCopy         = "a service runs exactly once"
	inOrder         = "services are created in the file's order"
	noHealthChecks  = "drover restarts a service only when it ends; protect takes probes for drills"
	notKubernetes   = "a manifest of Kubernetes goes to kubectl; see docs/kubernetes.md"
)

// foreignKeys says why a key of compose, systemd or Kubernetes has no equal here.
var foreignKeys = map[string]string{
	"image": adoptContainers, "build": adoptContainers,
	"args": wholeCommand, "entrypoint": wholeCommand, "ExecStart": wholeCommand,
	"replicas": oneCopy, "scale": oneCopy,
	"depends_on": inOrder, "After": inOrder, "Requires": inOrder,
	"healthcheck": noHealthChecks, "livenessProbe": noHealthChecks, "readinessProbe": noHealthChecks,
	"apiVersion":  notKubernetes,
	"Environment": "write env, with one item for each variable",
	"Group":       "write user: USER:GROUP; the key group names a group of services",
	"requests":    "drover reserves nothing, and sets only limits",
	"cpu_shares":  "write cpu_weight, where 100 is what 1024 shares are",
}

// ParseCPU reads a number of processors: 1.5, 1500m as in Kubernetes, or 150% as in systemd.
func ParseCPU(text string) (float64, error) {
	number, parts := text, 1.0
	if rest, ok := strings.CutSuffix(text, "m"); ok {
		number, parts = rest, 1000
	} else if rest, ok := strings.CutSuffix(text, "%"); ok {
		number, parts = rest, 100
	}
	n, err := strconv.ParseFloat(strings.TrimSpace(number), 64)
	if err != nil || math.IsNaN(n) {
		return 0, fmt.Errorf("%.40q is not a number of processors, such as 1.5, 1500m or 150%%", text)
	}
	return n / parts, nil
}

var oneLetterUnit = regexp.MustCompile(`^([0-9.]{1,20}) ?([kKmMgGtT])$`)

// CheckMemoryUnit refuses a size such as 512M, which means more to docker and systemd than it does to Kubernetes.
func CheckMemoryUnit(size string) error {
	m := oneLetterUnit.FindStringSubmatch(size)
	if m == nil {
		return nil
	}
	return fmt.Errorf("%s has two meanings: write %[2]siB as docker and systemd read it, or %[2]sB as Kubernetes does", size, m[1]+strings.ToUpper(m[2]))
}

// binarySize returns a size of docker or systemd, whose units are all powers of 1024, as configs.ParseSize reads it.
func binarySize(size string) string {
	if m := oneLetterUnit.FindStringSubmatch(strings.TrimRight(size, "bB")); m != nil {
		return m[1] + m[2] + "iB"
	}
	return size
}
