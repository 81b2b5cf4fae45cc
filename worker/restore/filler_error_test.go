package restore

import (
	"errors"
	"strings"
	"testing"

	"drover/engine"
	"drover/internal/errs"
	"drover/worker/keeper"
)

func TestAFailedRestoreQuotesAFillerThatHasFailedFirst(t *testing.T) {
	broken := errors.New("broken pipe")
	for filler, quoted := range map[error]bool{
		nil: false,
		errs.New(errs.NotFound, "there is no filler"):                       false,
		errs.New(errs.Failed, "the filler failed: %w", engine.ErrAbandoned): false,
		errs.New(errs.Failed, "the filler failed: the index is torn"):       true,
	} {
		got := withFillerError(broken, func() (keeper.Filling, error) { return keeper.Filling{}, filler })
		if !errors.Is(got, broken) || strings.Contains(got.Error(), "filler") != quoted {
			t.Errorf("with %v: %v", filler, got)
		}
	}
}

func TestAFailedRestoreHasTheCodeOfItsFiller(t *testing.T) {
	damaged := errs.New(errs.Failed, "a block is torn").WithCode(errs.PointDamaged)
	if got := withFillerError(errors.New("broken pipe"), func() (keeper.Filling, error) { return keeper.Filling{}, damaged }); !errs.Has(got, errs.PointDamaged) {
		t.Errorf("%v has the codes %v", got, errs.CodesOf(got))
	}
}
