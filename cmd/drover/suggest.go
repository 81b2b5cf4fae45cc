package main

import (
	"errors"
	"slices"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"drover/internal/text"
)

// synonyms maps words that people try as commands to the commands that do that.
var synonyms = map[string]string{
	"move": "migrate", "evacuate": "drain", "patch": "maintain", "get": "list", "describe": "show", "inspect": "show",
	"workload": "list", "workloads": "list", "sets": "list", "migration": "list moves", "migrations": "list moves",
	"coordinators": "status",
}

// similar returns the commands below cmd whose names resemble a word.
func similar(cmd *cobra.Command, word string) []string {
	if cmd.SuggestionsMinimumDistance = 2; len(word) < 5 { // otherwise every short command would match
		cmd.SuggestionsMinimumDistance = 1
	}
	near := cmd.SuggestionsFor(word)
	for _, c := range cmd.Commands() {
		if len(near) == 0 && !c.Hidden && text.Meant(word, []string{c.Name()}) != "" {
			near = []string{c.Name()}
		}
	}
	return slices.DeleteFunc(near, harmful)
}

// meantFlag returns the end of a message about an unknown flag, if the command has a similar one, and otherwise "".
func meantFlag(cmd *cobra.Command, err error) string {
	var unknown *pflag.NotExistError
	if !errors.As(err, &unknown) {
		return ""
	}
	var names []string
	cmd.Flags().VisitAll(func(f *pflag.Flag) { names = append(names, f.Name) })
	if name := text.Meant(unknown.GetSpecifiedName(), names); name != "" {
		return "; did you mean --" + name + "?"
	}
	return ""
}

// suggested returns what the user may have meant by a word that is no command of a family.
func suggested(family *cobra.Command, word string) []string {
	listing, isKind := listings[family.Name()]
	switch {
	case isKind && (word == "list" || word == "ls"):
		return []string{listing}
	case isKind && word == "show":
		return []string{family.Root().Name() + " show " + family.Name() + "/NAME"}
	case family.HasParent():
		return similar(family, word)
	case synonyms[word] != "":
		return []string{synonyms[word]}
	}
	near := similar(family, word)
	if list, _, err := family.Find([]string{"list"}); err == nil {
		for _, kind := range similar(list, word) {
			near = append(near, "list "+kind)
		}
	}
	return near
}

// harmful reports whether a command ends or deletes something, and so must not be suggested for a typo.
func harmful(verb string) bool {
	return slices.Contains([]string{"rm", "remove", "stop", "abort", "restart", "release", "rearm"}, verb)
}
