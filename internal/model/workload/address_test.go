package workload

import (
	"errors"
	"fmt"
	"testing"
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
		{errors.New("address 10.77.0.50 of workload web is taken: " + machine + " has it"), machine}, // other releases
		{AddressTaken(Spec{Name: "cache", Address: "10.77.0.51/24"}, machine), ""},
	} {
		if got := AddressHolder(web, c.err); got != c.want {
			t.Errorf("of %v it is %q, want %q", c.err, got, c.want)
		}
	}
}
