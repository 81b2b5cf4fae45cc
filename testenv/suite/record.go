package main

import (
	"bytes"
	"cmp"
	"encoding/csv"
	"errors"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// recordFile is tracked, so that every clone knows what each test costs, and when it has last passed.
const recordFile = "testenv/suite/record.tsv"

var recordColumns = []string{"name", "share", "seconds", "runs", "failures", "tried", "passed", "when", "seed"}

// row is what is known of a test on hosts, or of a slice of the long tier.
type row struct {
	share          int // the share of the rotation that a test is in; 0 for a slice, and for a test of every run
	seconds        int // what its last pass took
	runs, failures int
	tried, passed  string    // the commits of its last run and of its last pass
	when           time.Time // of its last pass
	seed           uint64    // with which a slice has failed, and not passed since; otherwise 0
}

// record holds rows by name.
type record map[string]row

func readRecord() (record, error) {
	text, err := os.ReadFile(recordFile)
	if err != nil {
		return nil, errs.New(errs.Failed, "read the record of tests: %w", err).WithNext("git checkout %s", recordFile)
	}
	return parseRecord(text)
}

func parseRecord(text []byte) (record, error) {
	lines := csv.NewReader(bytes.NewReader(text))
	lines.Comma, lines.FieldsPerRecord = '\t', len(recordColumns)
	all, err := lines.ReadAll()
	rec := record{}
	for i := 1; i < len(all) && err == nil; i++ {
		if rec[all[i][0]], err = parseRow(all[i]); err != nil {
			err = fmt.Errorf("%s: %w", all[i][0], err)
		}
	}
	if err != nil {
		return nil, errs.New(errs.Invalid, "read %s: %w", recordFile, err).WithNext("correct that line, or remove it")
	}
	return rec, nil
}

func parseRow(fields []string) (r row, err error) {
	for i, number := range []*int{&r.share, &r.seconds, &r.runs, &r.failures} {
		if *number, err = strconv.Atoi(fields[1+i]); err != nil || *number < 0 {
			return r, fmt.Errorf("its %s is %q", recordColumns[1+i], fields[1+i])
		}
	}
	if r.share > shares {
		return r, fmt.Errorf("its share is %d, and there are %d", r.share, shares)
	}
	if fields[8] != never {
		if r.seed, err = strconv.ParseUint(fields[8], 10, 63); err != nil {
			return r, fmt.Errorf("its seed is %q", fields[8])
		}
	}
	r.tried, r.passed = fields[5], fields[6]
	if fields[7] != never {
		r.when, err = time.Parse(time.RFC3339, fields[7])
	}
	return r, err
}

// never stands in a column that has no value yet.
const never = "-"

func (r row) failedSeed() string {
	if r.seed == 0 {
		return never
	}
	return strconv.FormatUint(r.seed, 10)
}

func (rec record) format() []byte {
	var text bytes.Buffer
	lines := csv.NewWriter(&text)
	lines.Comma = '\t'
	all := [][]string{recordColumns}
	for _, name := range slices.Sorted(maps.Keys(rec)) {
		r, when := rec[name], never
		if !r.when.IsZero() {
			when = r.when.UTC().Format(time.RFC3339)
		}
		all = append(all, []string{name, strconv.Itoa(r.share), strconv.Itoa(r.seconds), strconv.Itoa(r.runs), strconv.Itoa(r.failures), r.tried, r.passed, when, r.failedSeed()})
	}
	_ = lines.WriteAll(all) // a buffer takes everything
	return text.Bytes()
}

// note adds the result of one run on a commit.
func (rec record) note(name, commit string, took time.Duration, passed bool) {
	r, known := rec[name]
	seconds := int((took + time.Second - 1) / time.Second)
	if !known {
		r = row{seconds: seconds, passed: never}
	}
	r.runs, r.tried = r.runs+1, commit
	if passed {
		r.seconds, r.passed, r.when = seconds, commit, time.Now()
	} else {
		r.failures++
		if isSlice(name) && r.passed == commit { // another seed has passed, and the slice is due all the same
			r.passed = never
		}
	}
	rec[name] = r
}

// noteSeed keeps the seed of a slice's failure until that seed passes. A pass with another one proves no mend.
func (rec record) noteSeed(name string, seed uint64, passed bool) {
	r := rec[name]
	if !passed {
		r.seed = cmp.Or(r.seed, seed)
	} else if r.seed == seed {
		r.seed = 0
	}
	rec[name] = r
}

// updateRecord changes the file at once, so that an interrupted run keeps the results that it has.
func updateRecord(change func(record)) error {
	unlock, err := lockRecord()
	if err != nil {
		return err
	}
	defer unlock()
	rec, err := readRecord()
	if err != nil {
		return err
	}
	change(rec)
	const fresh = recordFile + ".new"
	if err := os.WriteFile(fresh, rec.format(), 0o644); err != nil {
		return errs.New(errs.Failed, "write the record of tests: %w", errors.Join(err, os.RemoveAll(fresh)))
	}
	return os.Rename(fresh, recordFile)
}

// lockRecord locks the record's folder, because the file itself is replaced.
func lockRecord() (unlock func(), err error) {
	dir, err := os.Open(filepath.Dir(recordFile))
	if err != nil {
		return nil, errs.New(errs.Failed, "lock the record of tests: %w", err)
	}
	if err := unix.Flock(int(dir.Fd()), unix.LOCK_EX); err != nil {
		dir.Close()
		return nil, errs.New(errs.Failed, "lock the record of tests: %w", err)
	}
	return func() { dir.Close() }, nil
}

// isSlice tells the name of a slice from that of a test, which has a space after its package.
func isSlice(name string) bool { return !strings.Contains(name, " ") }
