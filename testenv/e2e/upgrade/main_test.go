package upgrade

import (
	"context"
	"fmt"
	"os"
	"testing"

	"drover/testenv/built"
	"drover/testenv/release"
)

// version is the programs of a release, or of the present source.
type version struct {
	name     string // what its operator's program is called on the hosts
	drover   string
	contents string // see testenv/release/contents
}

// path returns where the operator has the version's program.
func (v version) path() string { return "/usr/local/bin/" + v.name }

// present is built by TestMain from the present source.
var present version

func TestMain(m *testing.M) {
	code, err := run(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

func run(m *testing.M) (code int, err error) {
	present.name = "drover-present"
	for pkg, path := range map[string]*string{built.Drover: &present.drover, "./testenv/release/contents": &present.contents} {
		if *path, err = built.Program(context.Background(), pkg); err != nil {
			return 1, err
		}
	}
	return m.Run(), nil
}

// released returns the programs of a release.
func released(ctx context.Context, commit string) (v version, err error) {
	v.name = "drover-" + commit[:7]
	if v.drover, err = release.Build(ctx, commit, release.Drover); err != nil {
		return v, err
	}
	v.contents, err = release.Build(ctx, commit, "testenv/release/contents")
	return v, err
}
