package supervisor

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

func TestOnlyDroversDropInsAreRewrittenAndKeepTheirTimes(t *testing.T) {
	dir, since := t.TempDir(), time.Date(2026, 3, 1, 0, 0, 0, 0, time.UTC)
	const ours, theirs = "# drover has adopted this service\n[Unit]\n", "# local\n[Unit]\nAssertPathExists=/srv\n"
	files := map[string][2]string{
		"db@a.service.d/zz-drover.conf":         {ours + "AssertPathExists=!/x\n# watchdog: 7\n", ours + "ConditionPathExists=!/x\n# watchdog: 7\n"},
		"db.service.d/zz-drover-protected.conf": {ours + "AssertPathExists=/run/%n\n", ours + "ConditionPathExists=/run/%n\n"},
		"web.service.d/local.conf":              {theirs, theirs},
		"web.service.d/zz-drover-mine.conf":     {theirs, theirs},
	}
	for name, text := range files {
		path := filepath.Join(dir, name)
		if err := errors.Join(writeDropIn(path, text[0]), os.Chtimes(path, since, since)); err != nil {
			t.Fatal(err)
		}
	}
	change := func(text []byte) []byte { return bytes.ReplaceAll(text, []byte("Assert"), []byte("Condition")) }
	for _, want := range []bool{true, false} {
		if changed, err := rewriteDropIns(dir, change); changed != want || err != nil {
			t.Fatalf("changed: %v, %v; want %v", changed, err, want)
		}
	}
	for name, text := range files {
		path := filepath.Join(dir, name)
		if got, _ := os.ReadFile(path); string(got) != text[1] || !writtenAt(path).Equal(since) {
			t.Errorf("%s is of %s, and has:\n%s", name, writtenAt(path), got)
		}
	}
}

func TestOnlyAWholeDropInCountsAsDisarming(t *testing.T) {
	r, saved := Restraint{Service: Systemd("db"), Disarmed: true}, fmt.Sprintf(watchdogLine, 5)
	whole := systemd{}.disarming(r.Name) + saved
	for text, want := range map[string]bool{
		whole: true, systemd{cold: true}.disarming(r.Name) + saved: true, systemd{monitor: true}.takingOver(r.Name): true,
		"": false, whole + "Restart=always\n": false, strings.Replace(whole, "Condition", "Assert", 1): false,
		systemd{}.disarming("other.service") + saved: false,
	} {
		if r.isDisarming(text) != want {
			t.Errorf("want %v for:\n%s", want, text)
		}
	}
}

func TestARestraintIsLoadedOnlyWithItsOwnConditions(t *testing.T) {
	const name = "db.service"
	condition := func(alternative, negated bool, path string) []any {
		return []any{"ConditionPathExists", alternative, negated, path, int32(0)}
	}
	disarmed, pinned := Restraint{Service: Systemd(name), Disarmed: true}, Restraint{Service: Systemd(name), Pinned: true}
	for what, c := range map[string]struct {
		r         Restraint
		condition []any
		want      bool
	}{
		"disarmed":            {disarmed, condition(false, true, dropIn(name)), true},
		"disarmed cold":       {disarmed, condition(false, false, startToken(name)), true},
		"pinned":              {pinned, condition(false, false, pinToken(name)), true},
		"only pinned":         {disarmed, condition(false, false, pinToken(name)), false},
		"one of alternatives": {disarmed, condition(true, true, dropIn(name)), false},
		"the unit's own":      {pinned, condition(false, false, "/srv"), false},
	} {
		u := unit{name: name, loaded: true, needsPaths: needsPathsOf(map[string]any{"Conditions": [][]any{c.condition}})}
		if c.r.isLoaded(u) != c.want {
			t.Errorf("%s: want %v", what, c.want)
		}
	}
}
