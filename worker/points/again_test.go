package points

import (
	"testing"
	"time"
)

func TestAPointThatIsToBeTakenAgainDoesNotWaitForThePeriod(t *testing.T) {
	b := newBed(t, "beta")
	b.fail = ErrAgain
	b.protect(time.Hour, nil, "beta")
	b.until("beta has a point", func() bool { return len(b.store("beta").Points("db")) > 0 })
}
