package text

import (
	"testing"

	"drover/internal/errs"
)

func TestASnapshotIsOfferedNoColdMove(t *testing.T) {
	for text, want := range map[string]string{
		"try again when it has closed that, or move it with --mode cold": "try again when it has closed that",
		"if it relies on SEM_UNDO, move it with --mode cold":             "if it relies on SEM_UNDO, restart it after it has been restored",
		"move it with --mode cold":                                       "",
		"move it with --mode cold, or close it":                          "close it",
		"close it, or with --mode cold; or wait":                         "close it; or wait",
		"if that recurs, restart it":                                     "if that recurs, restart it",
	} {
		err := SnapshotError(errs.Wrap(errs.New(errs.Refused, "no").WithNext("%s", text), "dump"))
		if errs.NextOf(err) != want || errs.KindOf(err) != errs.Refused || err.Error() != "dump: no" {
			t.Errorf("%q gives %v, with %q", text, err, errs.NextOf(err))
		}
	}
}
