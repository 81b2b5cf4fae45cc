package lifecycle

import (
	"testing"

	"drover/coordinator/internal/status"
	"drover/internal/errs"
)

func TestOneOrderAtATimeStartsAWorkload(t *testing.T) {
	l := New(nil, nil, status.New(nil, nil))
	release, err := l.Starting("web")
	if err != nil {
		t.Fatal(err)
	}
	if _, err := l.Starting("web"); errs.KindOf(err) != errs.Conflict {
		t.Errorf("a second order: %v", err)
	}
	release()
	if _, err := l.Starting("web"); err != nil {
		t.Errorf("an order after the first: %v", err)
	}
}
