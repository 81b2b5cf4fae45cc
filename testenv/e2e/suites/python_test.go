package suites

import (
	"encoding/xml"
	"os"
	"path/filepath"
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

// knownResets lists the tests that can meet a reset of docs/state.md in a move, with the words of that failure. The
// summary counts them, but they do not fail the run.
var knownResets = map[string]string{
	"test.test_epoll.TestEPoll.test_control_and_wait": "self.assertFalse(events)", // edges are reported once more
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
