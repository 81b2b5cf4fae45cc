package move

import (
	"errors"
	"testing"
)

func TestPagesThatGoThroughImagesWidenALeanRoom(t *testing.T) {
	free, errFull := int64(2*widenBy), errors.New("full")
	l := &leanReservation{spare: widenBy, widen: func(bytes int64) error {
		if free -= bytes; free < 0 {
			return errFull
		}
		return nil
	}}
	if err := l.imaged(widenBy / 2); err != nil || free != 2*widenBy {
		t.Errorf("within its margin: %v, %d bytes are free", err, free)
	}
	if err := l.imaged(widenBy); err != nil || free != 0 {
		t.Errorf("within what is free: %v, %d bytes are free", err, free)
	}
	if err := l.imaged(1); !errors.Is(err, errFull) {
		t.Errorf("beyond it: %v", err)
	}
}
