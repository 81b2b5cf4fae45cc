package track

import (
	"errors"

	"drover/engine"
	"drover/internal/errs"
)

// Choose returns the name of the best tracker for the features. If asked is "wp" or "hash", it checks that tracker and
// returns it instead. "softdirty" is NewSoftDirty without an engine. Where that does not work, it means the best one.
func Choose(f engine.Features, asked string) (string, error) {
	switch asked {
	case "", "softdirty":
		switch {
		case f.Engine != "criu":
		case f.DirtyBits && (asked != "" || !f.WPAsync):
			return "softdirty", nil
		case f.WPAsync:
			return "wp", nil
		}
		return "hash", nil
	case "hash":
		return asked, nil
	case "wp":
		if !f.WPAsync {
			return "", errs.New(errs.Refused, "tracker wp: %w", ErrNoWatching).WithNext("leave --tracker out, or use --tracker hash")
		}
		return asked, nil
	}
	return "", errs.New(errs.Invalid, "there is no tracker %q", asked).WithNext("choose wp, softdirty or hash")
}

// After returns the fallbacks for the named tracker, best first.
func After(f engine.Features, name string) []string {
	switch {
	case name == "hash":
		return nil
	case name == "wp" && f.DirtyBits:
		return []string{"softdirty", "hash"}
	}
	return []string{"hash"}
}

// ErrNoWatching means that this host does not support the wp tracker.
var ErrNoWatching = errors.New("the kernel cannot write-protect asynchronously and report it (userfaultfd and PAGEMAP_SCAN of Linux 6.12.11), or the machine is neither x86-64 nor arm64")
