package suites

import (
	"encoding/xml"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

const pythonSuite = "python"

// pythonModuleNames are the modules of CPython's tests that use the kernel most, the longest first.
var pythonModuleNames = []string{
	"test_multiprocessing_spawn", "test_concurrent_futures", "test_asyncio", "test_multiprocessing_forkserver",
	"test_multiprocessing_fork", "test_signal", "test_subprocess", "test_selectors", "test_threading", "test_eintr",
	"test_poll", "test_select", "test_os", "test_time", "test_epoll", "test_mmap", "test_sqlite3", "test_tempfile",
}

// knownFailures lists the tests that notice what docs/moves.md says of a move, with the words of that failure. The
// summary counts them, but they do not fail the run.
var knownFailures = []struct{ test, words, cause string }{
	{`TestEPoll\.test_control_and_wait$`, `self\.assertFalse\(events\)`, "edges of epoll are reported once more"},
	{`FwalkTests\.test_walk_above_recursion_limit$`, `AssertionError: \d+ != 54\b`, "inode numbers change"},
	{`TimerfdTests\.test_timerfd_(ns_)?TFD_TIMER_ABSTIME$`, `not greater than`, "the monotonic clock stands still in a move"},
	// SIGSTOP has the same result. Too few ticks are a failure.
	{`TimerfdTests\.test_timerfd_(ns_)?(poll|select|interval)$`, `AssertionError: ([2-9] != 1|[4-9] != 3|\d\d != [13])\b`, "a timer ticks on in a pause"},
}

// knownCause returns the cause of a failure that knownFailures lists, or "".
func knownCause(test, detail string) string {
	for _, known := range knownFailures {
		if regexp.MustCompile(known.test).MatchString(test) && regexp.MustCompile(known.words).MatchString(detail) {
			return known.cause
		}
	}
	return ""
}

func TestOnlyTheListedFailureOfATestIsKnown(t *testing.T) {
	for detail, known := range map[string]bool{"2 != 1": true, "5 != 3": true, "2 != 3": false, "0 != 1 : []": false} {
		if cause := knownCause("test.test_os.TimerfdTests.test_timerfd_interval", "AssertionError: "+detail); (cause != "") != known {
			t.Errorf("the cause of %q is %q", detail, cause)
		}
	}
}

func pythonModules() (all []program) {
	for _, module := range pythonModuleNames {
		script := "exec python3 -m test --verbose --randseed 1 --junit-xml $PWD/results.xml --tempdir $PWD " + module
		if module == "test_eintr" {
			script += " --use walltime" // all its tests count as long ones
		}
		all = append(all, program{suite: pythonSuite, name: module, try: regression{"nobody", script, readJUnit}.try})
	}
	return all
}

// readJUnit reads the file results.xml of CPython's test runner.
func readJUnit(dir string) (results, error) {
	text, err := os.ReadFile(filepath.Join(dir, "results.xml"))
	if err != nil {
		return nil, err
	}
	var file struct {
		Cases []struct {
			Name     string   `xml:"name,attr"`
			Skipped  []string `xml:"skipped"`
			Failures []string `xml:"failure"`
			Errors   []string `xml:"error"`
		} `xml:"testsuite>testcase"`
	}
	if err := xml.Unmarshal(text, &file); err != nil {
		return nil, err
	}
	all := results{}
	for _, c := range file.Cases {
		switch {
		case all[c.Name].verdict == failed: // a test can be listed more than once
		case len(c.Failures)+len(c.Errors) > 0:
			all[c.Name] = result{failed, tail(strings.Join(append(c.Failures, c.Errors...), "\n"))}
		case len(c.Skipped) > 0:
			all[c.Name] = result{skipped, c.Skipped[0]}
		default:
			all[c.Name] = result{verdict: passed}
		}
	}
	return all, nil
}

func TestCPythonsResultsAreRead(t *testing.T) {
	got, err := readJUnit(folderWith(t, "results.xml", `<testsuites><testsuite>
		<testcase name="a"><system-out /></testcase>
		<testcase name="b"><skipped>needs root</skipped></testcase>
		<testcase name="c"><failure type="AssertionError">1 != 2</failure></testcase>
		</testsuite><testsuite>
		<testcase name="c" />
		<testcase name="d"><error>EINTR</error></testcase>
		</testsuite></testsuites>`))
	wantResults(t, got, err, results{"a": {passed, ""}, "b": {skipped, "needs root"}, "c": {failed, "1 != 2"}, "d": {failed, "EINTR"}})
}
