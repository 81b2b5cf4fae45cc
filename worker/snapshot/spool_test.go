package snapshot

import (
	"errors"
	"io"
	"strings"
	"testing"
)

func TestWhatSpillsKeepsItsOrder(t *testing.T) {
	held, err := newSpool()
	if err != nil {
		t.Fatal(err)
	}
	defer held.file.Close()
	var out strings.Builder
	for _, round := range []struct{ writes, sent string }{{"ab c", ""}, {"d ef g", "abcdefg"}, {"hi", "abcdefg"}} {
		to := &spill{held: held, limit: 4, out: &out}
		for part := range strings.FieldsSeq(round.writes) {
			_, failed := io.WriteString(to, part)
			err = errors.Join(err, failed)
		}
		if err != nil || out.String() != round.sent {
			t.Fatalf("after %q, %q is sent: %v", round.writes, out.String(), err)
		}
	}
	if err := held.copyTo(&out); err != nil || out.String() != "abcdefghi" {
		t.Errorf("in the end %q is sent: %v", out.String(), err)
	}
}
