package transfer

import (
	"errors"
	"testing"
)

func TestWhatWasSaidBeforeTheConnectionEndedCounts(t *testing.T) {
	o := newOutbox(&Meter{}, newChooser(Zstd, true), SenderConfig{}, nil)
	over, looked := make(chan struct{}), 0
	err := o.await(t.Context(), over, func(state) bool {
		if looked++; looked == 1 {
			close(over) // the connection ends right after the answer
		}
		return looked > 1
	})
	if err != nil {
		t.Errorf("got %v", err)
	}
	if err := o.await(t.Context(), over, func(state) bool { return false }); !errors.Is(err, ErrClosed) {
		t.Errorf("nothing was said: %v", err)
	}
}
