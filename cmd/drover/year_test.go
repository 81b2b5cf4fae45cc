// These tests start no goroutine, so the race detector would only slow them down.
//go:build !race

package main

import (
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"drover/testenv/year/script"
)

func TestEveryVerbHasItsPlaceInTheYearOfOperations(t *testing.T) {
	listed := slices.Concat(script.Drawn(), script.ReadOnly, script.Apart)
	var poll func(cmd *cobra.Command)
	poll = func(cmd *cobra.Command) {
		for _, c := range cmd.Commands() {
			if !c.Hidden {
				poll(c)
			}
		}
		verb := strings.TrimPrefix(cmd.CommandPath(), "drover ")
		if i := slices.Index(listed, verb); i >= 0 {
			listed = slices.Delete(listed, i, i+1)
		} else if cmd.HasParent() && !isFamily(cmd) {
			t.Errorf("testenv/year/script/operators.go lacks %s: add an event for it, or list it as read-only", cmd.CommandPath())
		}
	}
	poll(newRoot(&app{}))
	if len(listed) > 0 {
		t.Errorf("testenv/year/script/operators.go lists these twice, or they are no verbs: %q", listed)
	}
}

func TestTheYearOfOperationsDrawsFlagsThatExist(t *testing.T) {
	tried := map[string]bool{}
	drawn := slices.Concat(script.Draw(1, 1000, script.Pairs{}, script.Among{}), script.Draw(1, 1000, script.Pairs{}, script.Among{Rush: true}))
	for _, s := range slices.Concat(drawn...) {
		line := s.Event + " " + strings.Join(s.Args, "\x00")
		if e, _ := script.Find(s.Event); e.Kind != script.Verb || tried[line] {
			continue
		}
		tried[line] = true
		cmd, args, err := newRoot(&app{}).Find(append(strings.Fields(s.Event), s.Args...))
		if err == nil {
			err = cmd.ParseFlags(args)
		}
		if err != nil {
			t.Errorf("%s: %v", s, err)
		}
	}
}
