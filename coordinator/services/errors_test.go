package services

import (
	"errors"
	"testing"

	"drover/coordinator/record"
	"drover/internal/errs"
)

func TestAFailedOrderIsNamedOnce(t *testing.T) {
	for _, said := range []string{"start service x: no such file", "no such file"} {
		cause := errs.New(errs.NotFound, "%s", said).WithNext("install it")
		err := failedOn("start", record.Workload{Name: "x", Owner: "alpha"}, cause)
		if err.Error() != "start x on alpha: no such file" || err.Kind != errs.NotFound || err.Next != "install it" || !errors.Is(err, cause) {
			t.Errorf("%q has become %#v", said, err)
		}
	}
}
