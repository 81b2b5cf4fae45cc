package suites

import (
	"os"
	"path/filepath"
	"regexp"
	"testing"

	"drover/testenv/rootfs"
)

const postgresSuite = "postgresql"

// postgresScript runs the regression tests on a new cluster, and then checks what they have left: its tables and
// indexes, and the checksums of all pages. It reports those checks as pg_regress reports a test.
const postgresScript = `
lib=/usr/lib/postgresql/17 tests=` + rootfs.PostgresTestsDir + `
export PATH=$lib/bin:$PATH PGDATA=$PWD/data PGHOST=/tmp
check() { if "$@"; then echo "ok 0 - $1"; else echo "not ok 0 - $1"; fi; }
initdb --data-checksums --no-sync --no-locale --encoding UTF8 --auth trust --no-instructions
pg_ctl start --timeout 600 --log server.log -o '-k /tmp -c shared_buffers=32MB -c fsync=off -c jit=off -c max_prepared_transactions=2'
check $lib/lib/pgxs/src/test/regress/pg_regress --bindir $lib/bin --inputdir $tests --expecteddir $tests --dlpath $tests \
	--schedule $tests/parallel_schedule --max-connections 3
check pg_amcheck --install-missing --heapallindexed --parent-check regression
pg_ctl stop --timeout 600
check pg_checksums --check
rm -r data`

func postgres() program {
	return program{suite: postgresSuite, name: "pg_regress", try: regression{"postgres", postgresScript, readTAP}.try}
}

var tapLine = regexp.MustCompile(`(?m)^(not )?ok +\d+ +[-+] (\S+)`)

// readTAP reads the output of postgresScript.
func readTAP(dir string) (results, error) {
	output, err := os.ReadFile(filepath.Join(dir, "output"))
	if err != nil {
		return nil, err
	}
	diffs, _ := os.ReadFile(filepath.Join(dir, "regression.diffs")) // there is none if all have passed
	all := results{}
	for _, line := range tapLine.FindAllStringSubmatch(string(output), -1) {
		name := filepath.Base(line[2])
		all[name] = result{verdict: passed}
		if line[1] != "" {
			detail := output
			if at := regexp.MustCompile(`(?m)^diff .*/` + regexp.QuoteMeta(name) + `\.out\n(?:[^d].*\n)*`).Find(diffs); at != nil {
				detail = at
			}
			all[name] = result{failed, tail(string(detail))}
		}
	}
	return all, nil
}

func TestPostgreSQLsResultsAreRead(t *testing.T) {
	const output = "ok 1         - test_setup   310 ms\n# parallel group (2 tests):  char\nnot ok 2     + char  20 ms\nok 0 - /bin/pg_amcheck"
	got, err := readTAP(folderWith(t, "output", output))
	wantResults(t, got, err, results{"test_setup": {passed, ""}, "char": {failed, output}, "pg_amcheck": {passed, ""}})
}
