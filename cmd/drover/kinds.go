package main

import (
	"slices"
	"strings"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
)

// splitKind reads NAME or KIND/NAME, where KIND is one of kinds. It returns no kind for a bare name.
func splitKind(text string, kinds ...string) (kind, name string, err error) {
	kind, name, given := strings.Cut(text, "/")
	switch {
	case !given:
		return "", text, nil
	case !slices.Contains(kinds, kind):
		return "", "", errs.New(errs.Invalid, "%q is not a known kind of object for this command", kind).WithNext("use one of %s/", strings.Join(kinds, "/, "))
	case name == "":
		return "", "", errs.New(errs.Invalid, "the name after %s/ is missing", kind)
	}
	return kind, name, nil
}

// withAPIKind returns NAME or KIND/NAME with the kind as the API spells it.
func withAPIKind(text string) string {
	for _, kind := range []api.Kind{api.KindWorkload, api.KindMigration} {
		if name, is := strings.CutPrefix(text, render.KindWord(kind)+"/"); is {
			return api.Subject{Kind: kind, Name: name}.String()
		}
	}
	return text
}

// listings has the command that lists the objects of each kind.
var listings = map[string]string{
	"service": "drover list", "set": "drover list", "host": "drover list hosts", "move": "drover list moves",
	"plan": "drover list plans", "maintenance": "drover list maintenances", "group": "drover list groups",
	"network": "drover list networks", "drill": "drover list drills", "operator": "drover list operators",
	"coordinator": "drover status", "operation": "drover list operations",
}

// noSuch returns the error for a name that no object of a kind has.
func noSuch(kind, name string) error {
	return errs.New(errs.NotFound, "no %s is called %q", kind, name).WithNext("%s", listings[kind])
}
