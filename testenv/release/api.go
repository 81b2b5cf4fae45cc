package release

import (
	"context"
	"os"
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/testenv/internal/apicheck"
	"drover/testenv/rootfs"
)

// mayGrow holds the beginnings of the public names that a release may add.
var mayGrow = []string{"client.", "coordinator/api.", "worker/api.", "testenv/"}

// Breaks returns the changes of the exported Go API, from a release to the present source, that the project does not
// allow: the incompatible ones, and new names outside client, the two api packages and the test support.
func Breaks(ctx context.Context, commit string) ([]string, error) {
	root, err := rootfs.ModuleRoot()
	if err != nil {
		return nil, err
	}
	if err := inHistory(ctx, root, commit); err != nil {
		return nil, err
	}
	scratch, err := os.MkdirTemp("", "drover-api-")
	if err != nil {
		return nil, errs.New(errs.Failed, "make a folder for release %.7s: %w", commit, err)
	}
	defer os.RemoveAll(scratch)
	if err := unpack(ctx, root, commit, scratch); err != nil {
		return nil, err
	}
	old, err := apicheck.Load(ctx, scratch)
	if err != nil {
		return nil, err
	}
	present, err := apicheck.Load(ctx, root)
	if err != nil {
		return nil, err
	}
	breaks := apicheck.Breaks(old, present)
	for _, name := range apicheck.Additions(old, present) {
		if !slices.ContainsFunc(mayGrow, func(prefix string) bool { return strings.HasPrefix(name, prefix) }) {
			breaks = append(breaks, name+": a new public name")
		}
	}
	return breaks, nil
}
