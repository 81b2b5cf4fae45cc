package main

import (
	"fmt"
	"io"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"
)

var pageVersion = page{
	use: "version", short: "print the version", local: true,
	long:    `Prints the drover version, the Go version and the platform.`,
	example: `drover version --json`,
}

func (a *app) cmdVersion() *cobra.Command {
	return a.command(pageVersion, func(*cobra.Command, []string) error {
		return a.show(versionOf())
	})
}

func versionOf() versionView {
	return versionView{version(), runtime.Version(), runtime.GOOS + "/" + runtime.GOARCH}
}

// versionLine returns the output of `drover --version`.
func versionLine() string {
	var b strings.Builder
	versionOf().text(&b)
	return b.String()
}

// release is the version that `make` builds; see packaging/version.
var release string

// version returns the release, or else the module's version or the commit of the build.
func version() string {
	if release != "" {
		return release
	}
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return "unknown"
	}
	if v := info.Main.Version; v != "" && v != "(devel)" {
		return v
	}
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" {
			return s.Value[:min(12, len(s.Value))]
		}
	}
	return "devel"
}

type versionView struct {
	Version  string `json:"version"`
	Go       string `json:"go"`
	Platform string `json:"platform"`
}

func (v versionView) text(w io.Writer) {
	fmt.Fprintf(w, "drover %s (%s, %s)\n", v.Version, v.Go, v.Platform)
}
