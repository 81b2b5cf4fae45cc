package services

import (
	"testing"
	"testing/synctest"
	"time"

	"drover/coordinator/status"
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

func TestAnOrderWaitsForAStartThatNobodyHasOrdered(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l, ends := &Services{}, make(chan struct{})
		l.starts.Go("web", func() { <-ends })
		if _, err := l.Starting("web"); errs.KindOf(err) != errs.Conflict {
			t.Errorf("beside a start that hangs: %v", err)
		}
		time.AfterFunc(time.Second, func() { close(ends) })
		if _, err := l.Starting("web"); err != nil {
			t.Errorf("beside a start that ends: %v", err)
		}
	})
}
