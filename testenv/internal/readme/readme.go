// Package readme follows the README's three jobs, for the tests of the lab and of the packages.
package readme

import (
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"drover/testenv/rootfs"
)

var (
	commandLine = regexp.MustCompile(`(?m)^    (\S.*?)( +# .*)?$`)
	expertWord  = regexp.MustCompile(`(?i)(^|\s)(workload|tree|epoch|blackout)s?([\s,.:;']|$)`)
	counts      = regexp.MustCompile(`visit (\d+) in redis, and (\d+) in PostgreSQL`)
)

// Commands are the README's command lines, without their comments.
type Commands struct {
	Targets   []string // of make, up to lab
	Functions string   // the shell functions that reach into the lab
	jobs      []string
}

// Read returns the README's commands.
func Read(t *testing.T) (c Commands) {
	t.Helper()
	root, err := rootfs.ModuleRoot()
	if err != nil {
		t.Fatal(err)
	}
	text, err := os.ReadFile(filepath.Join(root, "README.md"))
	if err != nil {
		t.Fatal(err)
	}
	for _, m := range commandLine.FindAllStringSubmatch(string(text), -1) {
		switch line := m[1]; {
		case strings.HasPrefix(line, "make "):
			c.Targets = append(c.Targets, strings.TrimPrefix(line, "make "))
		case !slices.Contains(c.Targets, "lab"):
			t.Fatalf("the README has %q before make lab", line)
		case strings.Contains(line, "() {"):
			c.Functions += line + "\n"
		default:
			c.jobs = append(c.jobs, line)
		}
	}
	return c
}

// RunJobs passes each line of the jobs to typeIn, which returns its output. The shop must count every visit once.
func (c Commands) RunJobs(t *testing.T, typeIn func(line string) string) {
	t.Helper()
	visits := 0
	for _, line := range c.jobs {
		said := typeIn(line)
		if word := expertWord.FindString(said); word != "" {
			t.Errorf("%s says %q without --verbose", line, word)
		}
		if line != "visit" {
			continue
		}
		visits++
		got, want := counts.FindStringSubmatch(said), fmt.Sprint(visits)
		if len(got) == 0 || !slices.Equal(got[1:], []string{want, want}) {
			t.Fatalf("visit %s has the answer %q", want, got)
		}
	}
	if visits < 4 {
		t.Fatalf("the README visits the shop %d times, want once before and after each job", visits)
	}
}

// Outcome has scripts that succeed after the jobs: the shop runs on a patched gamma and not on alpha, and its database
// has never crashed.
var Outcome = []struct{ Host, Script string }{
	{"gamma", "systemctl is-active 'postgresql@*-main.service' && dpkg-query -W nginx | grep patch1"},
	{"gamma", "cd /var/log/postgresql; grep 'fast shutdown' *.log && ! grep 'not properly shut down' *.log"},
	{"alpha", "! systemctl is-active nginx shop redis-server 'postgresql@*-main.service'"},
}
