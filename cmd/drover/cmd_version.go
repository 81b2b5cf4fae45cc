package main

import (
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"drover/internal/protocol"
)

var pageVersion = page{
	use: "version", short: "print the version", local: true,
	long: `Prints the drover version, the Go version and the platform. The version is the number of the release, followed by the
time and the ID of the commit that it was built from.`,
	example: `drover version --json`,
}

func (a *app) cmdVersion() *cobra.Command {
	return a.command(pageVersion, func(*cobra.Command, []string) error {
		return a.Show(versionOf())
	})
}

func versionOf() versionView {
	return versionView{version(), protocol.CurrentRelease, protocol.Commit(version()), runtime.Version(), runtime.GOOS + "/" + runtime.GOARCH}
}

// versionLine returns the output of `drover --version`.
func versionLine() string {
	var b strings.Builder
	versionOf().WriteText(&b)
	return b.String()
}

// release is the version that `make` builds; see packaging/version.
var release string

// version returns the release's number with the commit of the build, if that is known.
func version() string {
	if release != "" {
		return release
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return protocol.CurrentRelease
	}
	return protocol.Version(info.Settings)
}

type versionView struct {
	Version  string `json:"version"`
	Release  string `json:"release"`
	Commit   string `json:"commit,omitempty"`
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

func (v versionView) WriteText(w io.Writer) {
	fmt.Fprintf(w, "drover %s (%s, %s)\n", v.Version, v.Go, v.Platform)
}
