package rules

import (
	"bytes"
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"

	"drover/testenv/release/kept"
	"drover/worker/move/journal"
)

// The sessions in what a release has written must be those that the release's own code read from it.
func TestTheJournalOfEveryReleaseOpensWhole(t *testing.T) {
	for _, host := range []string{"source", "target", "found", "cold"} {
		t.Run(host, func(t *testing.T) {
			kept.Each(t, host, func(t *testing.T, dir string) {
				j, got, err := journal.Open(filepath.Join(dir, "var/lib/drover/journal"))
				if err != nil {
					t.Fatal(err)
				}
				defer j.Close()
				sessions, err := Replay(got.Records)
				if err != nil || got.Torn > 0 {
					t.Fatalf("%d bytes are torn: %v", got.Torn, err)
				}
				text, err := os.ReadFile(filepath.Join(dir, "journal.json"))
				if err != nil {
					t.Fatal(err)
				}
				var want []*Past
				golden := json.NewDecoder(bytes.NewReader(text))
				golden.DisallowUnknownFields()
				if err := golden.Decode(&want); err != nil {
					t.Fatalf("a field of the release's is gone: %v", err)
				}
				if diff := cmp.Diff(said(t, want), said(t, sessions)); diff != "" {
					t.Error(diff)
				}
			})
		})
	}
}

func said(t *testing.T, sessions []*Past) string {
	t.Helper()
	text, err := json.MarshalIndent(sessions, "", " ")
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func TestAFrozenTreeThatAReleaseFoundWithoutItsJournalIsStillFrozen(t *testing.T) {
	kept.Each(t, "found", func(t *testing.T, dir string) {
		j, got, err := journal.Open(filepath.Join(dir, "var/lib/drover/journal"))
		if err != nil {
			t.Fatal(err)
		}
		defer j.Close()
		sessions, err := Replay(got.Records)
		frozen := func(p *Past) bool { return p.Req.Spec.Name == "frozen" && p.Frozen != nil && p.Over() == "" }
		if err != nil || !slices.ContainsFunc(sessions, frozen) {
			t.Errorf("the sessions are %s: %v", said(t, sessions), err)
		}
	})
}
