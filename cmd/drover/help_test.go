package main

import (
	"strings"
	"testing"
	"unicode/utf8"

	"github.com/spf13/cobra"
)

func TestTheOverviewFitsOneScreenAndLeadsToShortPages(t *testing.T) {
	root := newRoot(&app{})
	text := helpOf(root, false)
	if n := strings.Count(text, "\n"); n > 40 {
		t.Errorf("it has %d lines", n)
	}
	for _, s := range suggestions(root, text)[1:] { // the first says what drover does
		page := helpOf(s.cmd, false)
		if s.cmd == root || s.cmd.Hidden {
			t.Errorf("drover %s is no current command", s.prose)
		}
		if n := strings.Count(page, "\n"); n > 50 {
			t.Errorf("the help of %s has %d lines", s.cmd.CommandPath(), n)
		}
		for _, word := range s.words {
			if strings.HasPrefix(word, "--") && !strings.Contains(page, "\n  "+word+" ") {
				t.Errorf("the help of %s lacks %s", s.cmd.CommandPath(), word)
			}
		}
	}
}

func TestAllHelpButExamplesFitsEightyColumns(t *testing.T) {
	eachCommand(newRoot(&app{}), func(cmd *cobra.Command) {
		for line := range strings.SplitSeq(helpOf(cmd, false)+helpOf(cmd, true), "\n") {
			if utf8.RuneCountInString(line) > 80 && !strings.Contains(cmd.Example, strings.TrimSpace(line)) {
				t.Errorf("%s: %s", cmd.CommandPath(), line)
			}
		}
	})
}

func TestADescriptionDoesNotKeepTheLineBreaksOfItsSource(t *testing.T) {
	cmd := &cobra.Command{Use: "x", Long: "One\nparagraph.\n\nA table:\n  a\n  b\nThe\nend."}
	const want = "DESCRIPTION\n  One paragraph.\n\n  A table:\n    a\n    b\n  The end.\n"
	newRoot(&app{}).AddCommand(cmd)
	if page := helpOf(cmd, false); !strings.Contains(page, want) {
		t.Errorf("its help is\n%s", page)
	}
}

func TestWhatTheOrdinaryHelpLeavesOutIsElsewhere(t *testing.T) {
	root := newRoot(&app{})
	all := helpOf(root, true)
	eachCommand(root, func(cmd *cobra.Command) {
		path := strings.TrimPrefix(cmd.CommandPath(), "drover ")
		if !isFamily(cmd) && path != "man" && !strings.Contains(all, "\n  "+path+"  ") {
			t.Errorf("drover help all lacks %s", path)
		}
		for name := range strings.FieldsSeq(cmd.Annotations[usualKey]) {
			if cmd.Flag(name) == nil {
				t.Errorf("%s has no flag --%s", path, name)
			}
		}
		if cmd.Example != "" && usualExamples(cmd) == "" {
			t.Errorf("all examples of %s are for experts", path)
		}
		verbose, man := helpOf(cmd, true), string(manPage(cmd))
		own, _ := flagsOf(cmd)
		for _, f := range own {
			if !strings.Contains(verbose, flagName(f)) || !strings.Contains(man, roff(flagName(f))) {
				t.Errorf("the verbose help or the man page of %s lacks --%s", path, f.Name)
			}
		}
	})
}
