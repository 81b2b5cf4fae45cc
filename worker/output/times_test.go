package output

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

func TestOutputIsShownFromATimeOn(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "output")
	spec := workload.Spec{Name: "web", Kind: workload.Run, User: "65534:65534"}
	var k Tender
	if err := Make(dir, spec); err != nil {
		t.Fatal(err)
	}
	began := time.Unix(1_800_000_000, 0)
	say := func(after time.Duration, text string) {
		t.Helper()
		f, err := os.OpenFile(filepath.Join(dir, "stdout"), os.O_APPEND|os.O_WRONLY, 0)
		if err == nil {
			_, err = f.WriteString(text)
			f.Close()
		}
		if err == nil {
			err = k.note(dir, began.Add(after))
		}
		if err != nil {
			t.Fatal(err)
		}
	}
	say(0, "first\n")
	say(time.Minute, "second\nthi")
	say(2*time.Minute, "rd\nfourth\n")
	check := func(when string, after time.Duration, tail int, want string) {
		t.Helper()
		var b bytes.Buffer
		err := Copy(t.Context(), "web", dir, workerapi.LogOptions{Stream: "stdout", Since: began.Add(after), Tail: tail}, nil, &b)
		if b.String() != want || err != nil {
			t.Errorf("%s: %q, %v; want %q", when, b.String(), err, want)
		}
	}
	check("before all", -time.Hour, 0, "first\nsecond\nthird\nfourth\n")
	check("after the first line", time.Second, 0, "second\nthird\nfourth\n")
	check("within a line", time.Minute, 0, "third\nfourth\n")
	check("after all", time.Hour, 0, "")
	check("and only the last line", time.Second, 1, "fourth\n")
	if err := os.Truncate(filepath.Join(dir, "stdout"), 6); err != nil {
		t.Fatal(err)
	}
	check("a file that was cut short", time.Hour, 0, "first\n")
}

func TestNotesOfOutputStaySmall(t *testing.T) {
	dir := t.TempDir()
	f, err := os.OpenFile(filepath.Join(dir, timesFile), os.O_CREATE|os.O_RDWR|os.O_APPEND, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	var text strings.Builder
	text.WriteString("what a tree has put here\n")
	const n = 1000
	for i := range n {
		fmt.Fprint(&text, note{int64(i), [2]int64{int64(i), 0}})
	}
	if _, err := f.WriteString(text.String()); err != nil {
		t.Fatal(err)
	}
	if err := thinOut(f); err != nil {
		t.Fatal(err)
	}
	all := readNotes(f)
	if len(all) != n*3/4 || all[1].at != 2 || all[len(all)-2].at != n-2 {
		t.Errorf("%d notes are left, from %v to %v", len(all), all[0], all[len(all)-1])
	}
}
