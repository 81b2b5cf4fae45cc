package render

import (
	"strings"
	"testing"

	"drover/internal/model/reason"
)

func TestTheStatusSaysWhatEndangersTheRecord(t *testing.T) {
	for _, code := range []string{reason.TreesUnknown, reason.RecordBehind, reason.BackupFailed} {
		var out strings.Builder
		Cluster{Leader: "c1", Reasons: []reason.Reason{reason.New(code, "the cause")}}.WriteText(&out)
		if !strings.Contains(out.String(), "the cause") || !strings.Contains(out.String(), NoRecoveryKey) {
			t.Errorf("%s: it says %s", code, &out)
		}
	}
}
