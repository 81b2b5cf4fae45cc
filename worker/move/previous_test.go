package move

import (
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/internal/protocol"
	workerapi "drover/worker/api"
)

func TestAPeerBeforeThePreviousProtocolIsRefusedByName(t *testing.T) {
	from := func(format int) error {
		return checkSource(workerapi.OpenRequest{Source: workerapi.Peer{Host: "alpha"}, Inventory: workerapi.Inventory{Format: format}})
	}
	for _, err := range []error{from(protocol.Previous), checkTarget("alpha", commonFeatures|wantsFiles)} {
		if err != nil {
			t.Error(err)
		}
	}
	for _, err := range []error{from(0), from(protocol.Previous - 1), checkTarget("alpha", 0)} {
		if errs.KindOf(err) != errs.Refused || !strings.Contains(errs.NextOf(err), "upgrade alpha") {
			t.Errorf("got %v", err)
		}
	}
}
