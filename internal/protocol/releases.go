package protocol

import (
	"fmt"
	"regexp"
	"runtime/debug"
	"strings"
	"time"
)

// This file numbers drover's releases, and reads the versions that their programs report. Start with CurrentRelease.

// CurrentRelease is the number of the release that this source becomes. packaging/version reads it from this line.
const CurrentRelease = "0.5.0"

// Release is an earlier release.
type Release struct {
	Number string
	Commit string // its first seven digits
	Format int    // its Current, which is also the newest format of its record
}

// EarlierReleases lists the releases before CurrentRelease, oldest first.
var EarlierReleases = []Release{
	{"0.1.0", "7af9d65", 1},
	{"0.2.0", "3783d0c", 3},
	{"0.3.0", "ef5b214", 8},
	{"0.4.0", "fbe181e", 9},
}

// ReleaseAt returns the earlier release that was made from a commit.
func ReleaseAt(commit string) (Release, bool) {
	for _, r := range EarlierReleases {
		if strings.HasPrefix(commit, r.Commit) {
			return r, true
		}
	}
	return Release{}, false
}

// ReleaseSpeaking returns the number of the earlier release that speaks a protocol.
func ReleaseSpeaking(protocol int) (number string, ok bool) {
	for _, r := range EarlierReleases {
		if r.Format == protocol {
			return r.Number, true
		}
	}
	return "", false
}

// Version returns the version of a program that was built with these settings, in the form of packaging/version. It is
// CurrentRelease alone if they name no commit.
func Version(settings []debug.BuildSetting) string {
	vcs := map[string]string{}
	for _, s := range settings {
		vcs[s.Key] = s.Value
	}
	at, err := time.Parse(time.RFC3339, vcs["vcs.time"])
	if err != nil || vcs["vcs.revision"] == "" {
		return CurrentRelease
	}
	version := fmt.Sprintf("%s+%s.g%.7s", CurrentRelease, at.UTC().Format("20060102.150405"), vcs["vcs.revision"])
	if vcs["vcs.modified"] == "true" {
		version += dirty
	}
	return version
}

// dirty ends the version of a program whose source differed from its commit.
const dirty = "+dirty"

// commitAtEnd matches a package's version, Go's pseudo-version and a bare commit.
var commitAtEnd = regexp.MustCompile(`(?:^|\.g|-)([0-9a-f]{7,40})$`)

// Commit returns the commit that a version names, or "".
func Commit(version string) string {
	if m := commitAtEnd.FindStringSubmatch(strings.TrimSuffix(version, dirty)); m != nil {
		return m[1]
	}
	return ""
}

// Readable returns a reported version for an operator to read. The programs of 0.1.0 and 0.2.0 know only their commits,
// so it adds their numbers.
func Readable(version string) string {
	r, ok := ReleaseAt(Commit(version))
	if !ok || strings.HasSuffix(version, dirty) || strings.HasPrefix(version, r.Number) {
		return version
	}
	return r.Number + "+g" + r.Commit
}
