package api

import (
	"reflect"
	"testing"

	"drover/internal/errs"
)

func TestAnotherImplementationAnswersTheCallsThatItHas(t *testing.T) {
	type released interface {
		Worker
		Verifier
	}
	all := CallsOf(struct{ released }{refusing(errs.New(errs.Conflict, "arrived"))})
	for method := range reflect.TypeOf(all).Methods() {
		want := errs.Unavailable
		if _, has := reflect.TypeFor[released]().MethodByName(method.Name); has {
			want = errs.Conflict
		}
		if err := bothEnds.Call(t.Context(), all, method.Name); errs.KindOf(err) != want {
			t.Errorf("%s: got %v, want an error of kind %v", method.Name, err, want)
		}
	}
}
