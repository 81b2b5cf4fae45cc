package errs

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
)

func TestCodesSurviveWrapping(t *testing.T) {
	taken := New(Conflict, "it is taken").WithCause(AddressTaken, "service db")
	for how, err := range map[string]error{
		"as it is":     taken,
		"fmt":          fmt.Errorf("start web: %w", taken),
		"Wrap":         Wrap(taken, "start web"),
		"another kind": WrapAs(Refused, taken, "start web"),
		"joined":       errors.Join(New(Failed, "undo"), taken),
		"two of them":  New(Failed, "%w; and %w", New(Failed, "undo"), taken),
		"shortened":    Bounded(Wrap(taken, "%s", strings.Repeat("x", 2*maxText))),
	} {
		if !Has(err, AddressTaken) || About(err, AddressTaken) != "service db" || Has(err, PointDamaged) {
			t.Errorf("%s: the causes are %v", how, CausesOf(err))
		}
	}
}

func TestCodesAreListedOnceAndTheOutermostFirst(t *testing.T) {
	inner := New(Conflict, "inner").WithCode(AddressesLost)
	outer := New(Conflict, "%w", errors.Join(inner, inner)).WithCode(Unrestorable).WithCode("")
	if got := CodesOf(outer); !slices.Equal(got, []Code{Unrestorable, AddressesLost}) {
		t.Errorf("got %v", got)
	}
	if CodesOf(nil) != nil || About(errors.New("plain"), AddressTaken) != "" {
		t.Error("an error without a code has one")
	}
}
