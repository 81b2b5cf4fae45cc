// Package docs tests the form of the manual. cmd/drover tests its generated sections, and testenv/install runs its
// commands.
package docs

import (
	"io/fs"
	"os"
	"path"
	"regexp"
	"slices"
	"strings"
	"testing"
)

const index = "docs/README.md"

var (
	repository = os.DirFS("..")

	fenced      = regexp.MustCompile("(?ms)^```.*?^```$")
	heading     = regexp.MustCompile(`(?m)^#+ (.*)$`)
	link        = regexp.MustCompile(`\]\(([^):\s]+)\)`) // without a colon, so not a URL
	citation    = regexp.MustCompile(`\bdocs/[\w/-]+\.md(#[\w-]+)?`)
	punctuation = regexp.MustCompile(`[^\pL\pN _-]`)
)

func read(t *testing.T, file string) string {
	t.Helper()
	text, err := fs.ReadFile(repository, file)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

func glob(t *testing.T, patterns ...string) (files []string) {
	t.Helper()
	for _, pattern := range patterns {
		found, err := fs.Glob(repository, pattern)
		if err != nil || len(found) == 0 {
			t.Fatalf("nothing matches %s: %v", pattern, err)
		}
		files = append(files, found...)
	}
	return files
}

// links returns the targets of the links in text, which is part of page, relative to the repository.
func links(page, text string) (targets []string) {
	for _, m := range link.FindAllStringSubmatch(fenced.ReplaceAllString(text, ""), -1) {
		if strings.HasPrefix(m[1], "#") {
			targets = append(targets, page+m[1])
		} else {
			targets = append(targets, path.Join(path.Dir(page), m[1]))
		}
	}
	return targets
}

// exists reports whether a target, FILE or FILE#ANCHOR, exists. Anchors derive from headings as on GitHub.
func exists(t *testing.T, target string) bool {
	t.Helper()
	file, anchor, _ := strings.Cut(target, "#")
	if _, err := fs.Stat(repository, file); err != nil || anchor == "" {
		return err == nil
	}
	headings := heading.FindAllStringSubmatch(fenced.ReplaceAllString(read(t, file), ""), -1)
	return slices.ContainsFunc(headings, func(m []string) bool {
		return strings.ReplaceAll(punctuation.ReplaceAllString(strings.ToLower(m[1]), ""), " ", "-") == anchor
	})
}

func TestLinksLeadToPagesAndHeadings(t *testing.T) {
	for _, page := range glob(t, "*.md", "*/*.md", "*/*/README.md", "docs/*/*.md") {
		for _, target := range links(page, read(t, page)) {
			if !exists(t, target) {
				t.Errorf("%s links to %s, which does not exist", page, target)
			}
		}
	}
}

func TestPagesCitedInCodeExist(t *testing.T) {
	check := func(file string, _ fs.DirEntry, err error) error {
		if err != nil || path.Ext(file) != ".go" {
			return err
		}
		for _, target := range citation.FindAllString(read(t, file), -1) {
			if !exists(t, target) {
				t.Errorf("%s cites %s, which does not exist", file, target)
			}
		}
		return nil
	}
	for dir := range strings.FieldsSeq("client cmd configs coordinator engine internal testenv transfer worker") {
		if err := fs.WalkDir(repository, dir, check); err != nil {
			t.Error(err)
		}
	}
}

func TestTheIndexListsEveryPage(t *testing.T) {
	listed := links(index, read(t, index))
	for _, page := range glob(t, "docs/*.md", "docs/*/*.md") {
		if page != index && !slices.Contains(listed, page) {
			t.Errorf("%s does not list %s", index, page)
		}
	}
}

func TestTheFirstPagesNeedNoLink(t *testing.T) {
	_, list, _ := strings.Cut(read(t, index), "\n## First pages\n")
	list, _, _ = strings.Cut(list, "\n## ")
	pages := links(index, list)
	if len(pages) == 0 {
		t.Fatalf("%s lists no first pages", index)
	}
	for _, page := range pages {
		if len(links(page, read(t, page))) > 0 {
			t.Errorf("%s has links, and should be complete in itself", page)
		}
	}
}

func TestEveryProcedureOfARecoveryIsRunByATest(t *testing.T) {
	var tests strings.Builder
	files, _ := fs.Glob(repository, "testenv/*/*_test.go")
	deeper, _ := fs.Glob(repository, "testenv/*/*/*_test.go")
	for _, file := range append(files, deeper...) {
		tests.WriteString(read(t, file))
	}
	for _, section := range strings.Split(read(t, "docs/recovery.md"), "\n## ")[1:] {
		heading, body, _ := strings.Cut(section, "\n")
		if heading == "Rebuilding from one coordinator" {
			continue // testenv/e2e/recovery/rebuild_test.go takes these steps, with other hosts
		}
		if strings.Contains(body, "\n\n    ") && !strings.Contains(tests.String(), `"recovery.md", "`+heading+`"`) {
			t.Errorf("no test runs the commands below %q: see hosttest.Follow", heading)
		}
	}
}
