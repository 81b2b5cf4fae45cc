package workload

import (
	"encoding/json"

	"drover/internal/errs"
)

// MaxSpec is the size of the largest spec, in bytes of JSON. A keeper takes a spec and its image's defaults in one
// message of 160 KiB.
const MaxSpec = 128 << 10

// checkSize refuses a spec that is too large. What hosts have added to it does not count.
func (s Spec) checkSize() error {
	s.Revision = 0
	text, err := json.Marshal(s.WithFound(nil).Unresolved())
	if err != nil || len(text) <= MaxSpec {
		return err
	}
	return errs.New(errs.Invalid, "service %s: its command, environment and other settings take %d KiB, and the limit is %d KiB",
		s.Name, (len(text)+1023)>>10, MaxSpec>>10).WithNext("put large values into a file in a volume")
}
