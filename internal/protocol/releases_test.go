package protocol

import (
	"runtime/debug"
	"testing"
)

func TestAPlainBuildHasTheNumberAndItsCommit(t *testing.T) {
	commit := []debug.BuildSetting{
		{Key: "vcs.revision", Value: "ae23504c7d1cd0182c4fb372688d0fea32441472"},
		{Key: "vcs.time", Value: "2026-12-26T09:05:00Z"},
	}
	for want, settings := range map[string][]debug.BuildSetting{
		CurrentRelease: nil,
		CurrentRelease + "+20261226.090500.gae23504":       commit,
		CurrentRelease + "+20261226.090500.gae23504+dirty": append(commit, debug.BuildSetting{Key: "vcs.modified", Value: "true"}),
	} {
		got := Version(settings)
		if got != want || (Commit(got) == "ae23504") != (settings != nil) {
			t.Errorf("the version is %s with the commit %q, want %s", got, Commit(got), want)
		}
	}
}

func TestReleasesThatKnowOnlyTheirCommitAreShownWithTheirNumber(t *testing.T) {
	for reported, want := range map[string]string{
		"0.0.0+20261226.055940.g3783d0c":       "0.2.0+g3783d0c",
		"v0.0.0-20261226055940-3783d0c7d1cd":   "0.2.0+g3783d0c",
		"7af9d65c71b4":                         "0.1.0+g7af9d65",
		"0.0.0+20261226.055940.g3783d0c+dirty": "0.0.0+20261226.055940.g3783d0c+dirty",
		"0.0.0+20261226.055025.g291c287":       "0.0.0+20261226.055025.g291c287",
		"0.3.0+20261226.090500.gae23504":       "0.3.0+20261226.090500.gae23504",
		"devel":                                "devel",
		"":                                     "",
	} {
		if got := Readable(reported); got != want {
			t.Errorf("%q is shown as %q, want %q", reported, got, want)
		}
	}
}
