package supervisor

import (
	"maps"
	"testing"
	"time"
)

func TestWhichStopsOfAUnitAreClean(t *testing.T) {
	type properties = map[string]any
	ended := func(result string, code, status int32) properties {
		return properties{"Result": result, "ExecMainCode": code, "ExecMainStatus": status}
	}
	command := func(ignored bool, status int32) properties {
		return properties{"ExecStop": [][]any{{"/bin/save", nil, ignored, nil, nil, nil, nil, nil, int32(1), status}}}
	}
	for _, c := range []struct {
		what        string
		end, unit   properties
		left, clean bool
	}{
		{"exit code 0", ended("success", 1, 0), command(false, 0), false, true},
		{"a code of its SuccessExitStatus=", ended("success", 1, 3), nil, false, true},
		{"another code", ended("exit-code", 1, 3), nil, false, false},
		{"143", ended("exit-code", 1, 143), nil, false, true},
		{"death by its KillSignal=", ended("signal", 2, 10), properties{"KillSignal": int32(10)}, false, true},
		{"KillSignal=SIGKILL", ended("signal", 2, 9), properties{"KillSignal": int32(9)}, false, false},
		{"a crash", ended("core-dump", 3, 11), nil, false, false},
		{"lack of memory", ended("oom-kill", 2, 15), nil, false, false},
		{"a time-out", ended("timeout", 1, 0), nil, false, false},
		{"a stop command that fails", ended("exit-code", 1, 0), command(false, 1), false, false},
		{"one that may fail", ended("success", 1, 0), command(true, 1), false, true},
		{"a child that outlives the wait", ended("exit-code", 1, 143), nil, true, false},
		{"one that systemd does not wait for", ended("success", 1, 0), properties{"KillMode": "mixed"}, true, true},
	} {
		service := properties{"KillSignal": int32(15), "KillMode": "control-group"}
		maps.Copy(service, c.end)
		maps.Copy(service, c.unit)
		if why := stoppingOf(nil, service).unclean(c.left); (why == "") != c.clean {
			t.Errorf("%s: %q", c.what, why)
		}
	}
}

func TestWhichDependenciesHaveStoppedAService(t *testing.T) {
	ended := time.Unix(1e9, 0)
	down := func(ago time.Duration) map[string]any {
		at := uint64(ended.Add(-ago).UnixMicro())
		return map[string]any{"ActiveState": "inactive", "ActiveExitTimestamp": at, "InactiveEnterTimestamp": at}
	}
	for _, c := range []struct {
		what string
		dependency
		want bool
	}{
		{"one that runs", dependency{map[string]any{"ActiveState": "active"}, true, true}, false},
		{"one whose stop waits for the service's", dependency{map[string]any{"ActiveState": "active", "Job": []any{uint32(4)}}, true, true}, true},
		{"one that has just stopped", dependency{down(time.Second), true, true}, true},
		{"one that ended long before", dependency{down(time.Hour), true, true}, false},
		{"one that systemd has unloaded", dependency{map[string]any{"ActiveState": "inactive"}, true, true}, true},
		{"a job that ran before the start", dependency{map[string]any{"ActiveState": "inactive"}, true, false}, false},
		{"a unit that only groups others", dependency{down(time.Second), false, false}, false},
	} {
		if got := c.passedStopOn(ended); got != c.want {
			t.Errorf("%s: %t", c.what, got)
		}
	}
}
