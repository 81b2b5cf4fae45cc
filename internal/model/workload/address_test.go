package workload

import (
	"errors"
	"fmt"
	"testing"

	"drover/internal/errs"
)

func TestWhoHasAWorkloadsAddressIsKnownFromTheRefusal(t *testing.T) {
	web := Spec{Name: "web", Address: "10.77.0.50/24"}
	const machine = "the machine with the Ethernet address 02:00:00:00:00:01"
	for _, c := range []struct {
		err  error
		want string
	}{
		{nil, ""},
		{errors.New("no memory"), ""},
		{AddressTaken(web, ThisHost), ThisHost},
		{fmt.Errorf("recover web on beta: %w", AddressTaken(web, machine)), machine},
	} {
		if got := errs.About(c.err, errs.AddressTaken); got != c.want {
			t.Errorf("of %v it is %q, want %q", c.err, got, c.want)
		}
	}
}
