package render

import (
	"fmt"
	"io"

	"drover/coordinator/api"
)

// WarningText returns a warning of the doctor's as one line.
func WarningText(w api.Warning) string {
	return fmt.Sprintf("warning: %s: %s on %s: %s", w.Workload, w.Check, w.Host, FindingText(w.Finding))
}

func warnings(w io.Writer, all []api.Warning) {
	if len(all) > 0 {
		fmt.Fprintln(w)
	}
	for _, one := range all {
		fmt.Fprintln(w, WarningText(one))
	}
}
