package main

import (
	"maps"
	"slices"
	"strings"

	"github.com/spf13/pflag"

	"drover/internal/errs"
	"drover/testenv/rootfs"
)

// extras are what --with asks for.
type extras struct {
	all []string            // for every host
	on  map[string][]string // for single hosts, by name
}

// withFlag adds --with to the flags; parseExtras reads its value.
func withFlag(flags *pflag.FlagSet, byDefault ...string) *[]string {
	return flags.StringSlice("with", byDefault, "extras for all hosts, or as HOST:EXTRA for one: "+strings.Join(rootfs.Extras(), ", "))
}

func parseExtras(with []string) extras {
	e := extras{on: map[string][]string{}}
	for _, item := range with {
		if name, extra, ok := strings.Cut(item, ":"); ok {
			e.on[name] = append(e.on[name], extra)
		} else {
			e.all = append(e.all, item)
		}
	}
	return e
}

// check returns an error if an extra is unknown, or meant for another host than these.
func (e extras) check(hosts []string) error {
	for _, name := range slices.Sorted(maps.Keys(e.on)) {
		if !slices.Contains(hosts, name) {
			return errs.New(errs.Invalid, "--with names the host %q, which the bed would not have", name).
				WithNext("name one of these: %s", strings.Join(hosts, ", "))
		}
		if err := rootfs.ValidExtras(e.on[name]); err != nil {
			return err
		}
	}
	return rootfs.ValidExtras(e.all)
}
