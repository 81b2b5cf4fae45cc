package supervisor

import (
	"os"
	"path/filepath"
	"slices"
	"strings"

	"drover/internal/errs"
)

const startsFirst = `# These units must not start before the worker keeps them from reaching the wrong local server.
[Unit]
Before=`

// StartAfterWorker makes the next boots start those units, and no others, only once the worker is ready.
func StartAfterWorker(names []string) error {
	file := filepath.Join(units, "drover-worker.service.d", "zz-drover-clients.conf")
	has, _ := os.ReadFile(file) // mostly there is none
	want := startsFirst + strings.Join(slices.Compact(slices.Sorted(slices.Values(names))), " ") + "\n"
	switch {
	case len(names) == 0 && has != nil:
		return removeDropIn(file)
	case len(names) == 0 || string(has) == want:
		return nil
	}
	return errs.Wrap(writeDropIn(file, want), "order units after the worker")
}
