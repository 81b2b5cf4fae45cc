package main

import (
	"io"
	"slices"
	"strings"
	"testing"

	"drover/internal/errs"
)

func TestALabHasThreeCoordinatorsAndThreeWorkersUnlessItIsToldOtherwise(t *testing.T) {
	l, err := parseLab([]string{"try"}, io.Discard)
	if err != nil || l.name != "try" || !slices.Equal(l.coordinatorHosts(), []string{"ceres", "pallas", "vesta"}) ||
		!slices.Equal(l.workers, []string{"alpha", "beta", "gamma"}) {
		t.Errorf("%+v, %v", l, err)
	}
	l, err = parseLab([]string{"--workers", "delta,epsilon", "try", "--coordinators=1"}, io.Discard)
	if err != nil || !slices.Equal(l.coordinatorHosts(), []string{"ceres"}) || !slices.Equal(l.workers, []string{"delta", "epsilon"}) {
		t.Errorf("%+v, %v", l, err)
	}
}

func TestBadArgumentsOfALabAreRefusedWithWhatToDo(t *testing.T) {
	for args, want := range map[string]string{
		"":                             "one name",
		"try again":                    "one name",
		"Try":                          `"Try"`,
		"try-":                         `"try-"`,
		"try --site --routed":          "--routed",
		"try --size 3":                 "--size",
		"try --coordinators two":       "two",
		"try --coordinators 0":         "--coordinators 0",
		"try --coordinators 2":         "--coordinators 2",
		"try --coordinators 7":         "--coordinators 7",
		"try --workers=":               "0 hosts",
		"try --workers alpha,alpha":    "alpha",
		"try --workers alpha,ceres":    "ceres",
		"try --workers alpha,,beta":    `""`,
		"try --workers al_pha":         `"al_pha"`,
		"try --with cobol":             `"cobol"`,
		"try --with delta:tools":       `"delta"`,
		"try --with ceres:cobol":       `"cobol"`,
		"try --drover /nowhere/drover": "/nowhere/drover",
		"try --workers a" + strings.Repeat(",a", 30): "31 hosts",
	} {
		_, err := parseLab(strings.Fields(args), io.Discard)
		if err == nil || !strings.Contains(err.Error(), want) || errs.NextOf(err) == "" {
			t.Errorf("%q: %v, next %q; it should name %s and say what to do", args, err, errs.NextOf(err), want)
		}
	}
}
