package release

import (
	"fmt"
	"os"
	"os/exec"
	"regexp"
	"strings"
	"testing"
	"testing/fstest"

	"drover/internal/protocol"
)

// sh runs a script in dir and returns what it prints.
func sh(t *testing.T, dir, script string) string {
	t.Helper()
	cmd := exec.CommandContext(t.Context(), "sh", "-ec", script)
	cmd.Dir = dir
	said, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("%s: %v\n%s", script, err, said)
	}
	return strings.TrimSpace(string(said))
}

func TestEveryReleaseHasItsNumberAndFormat(t *testing.T) {
	if len(Commits) != len(protocol.EarlierReleases) {
		t.Fatalf("%d releases have a commit here, and %d a number in internal/protocol", len(Commits), len(protocol.EarlierReleases))
	}
	for i, r := range protocol.EarlierReleases {
		if !strings.HasPrefix(Commits[i], r.Commit) {
			t.Errorf("%s is %s, not %s", r.Number, Commits[i], r.Commit)
		}
		next := protocol.CurrentRelease
		if i+1 < len(protocol.EarlierReleases) {
			next = protocol.EarlierReleases[i+1].Number
		}
		sh(t, ".", "dpkg --compare-versions "+r.Number+" lt "+next)
		if i > 0 { // the first release has no such constant
			sh(t, ".", fmt.Sprintf("git show %s:internal/compat/compat.go | grep -x '.Format = %d'", Commits[i], r.Format))
		}
	}
}

func TestThePackagesOfLaterCommitsAreUpgrades(t *testing.T) {
	files := map[string]string{"go.mod": "", "packaging/version": "", "internal/protocol/releases.go": ""}
	for name := range files {
		text, err := os.ReadFile("../../" + name)
		if err != nil {
			t.Fatal(err)
		}
		files[name] = string(text)
	}
	dir, tree := t.TempDir(), fstest.MapFS{}
	for name, text := range files {
		tree[name] = &fstest.MapFile{Data: []byte(text), Mode: 0o700}
	}
	if err := os.CopyFS(dir, tree); err != nil {
		t.Fatal(err)
	}
	if got := sh(t, dir, "packaging/version"); got != protocol.CurrentRelease {
		t.Errorf("an unpacked archive has the version %s", got)
	}
	sh(t, dir, "git init -q; git add .")
	form := regexp.MustCompile(`^` + regexp.QuoteMeta(protocol.CurrentRelease) + `\+\d{8}\.\d{6}\.g[0-9a-f]{7}$`)
	before := "0.0.0+20261226.055940.g3783d0c" // the package of 0.2.0
	// A rebase gives commits one time, and a clock may be wrong.
	for _, seconds := range []int{0, 0, 0, 0, -3600, 86400} {
		now := sh(t, dir, fmt.Sprintf(`export GIT_COMMITTER_DATE='%d +0900'
			git -c user.name=a -c user.email=a@localhost commit -q --allow-empty -m next
			git tag -f v9.9.9 >/dev/null
			packaging/version`, 1798300000+seconds))
		if !form.MatchString(now) || !strings.HasPrefix(sh(t, dir, "git rev-parse HEAD"), protocol.Commit(now)) {
			t.Errorf("the version is %s", now)
		}
		sh(t, dir, "dpkg --compare-versions "+before+" lt "+now)
		before = now
	}
	if got := sh(t, dir, "echo >>go.mod; packaging/version"); got != before+"+dirty" {
		t.Errorf("changed files have the version %s", got)
	}
}
