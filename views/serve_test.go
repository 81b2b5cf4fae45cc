package views

import (
	"testing"

	"drover/internal/errs"
)

func TestAPortInUseIsAConflict(t *testing.T) {
	l, err := Listen("localhost:0", true)
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	if _, err := Listen(l.Addr().String(), true); errs.KindOf(err) != errs.Conflict {
		t.Errorf("got %v", err)
	}
}
