package configs

import "strings"

// List is a list of words, joined by commas. Files and flags give it like a []string, but it keeps a configuration
// comparable.
type List string

// Items returns the words.
func (l List) Items() []string {
	return strings.FieldsFunc(string(l), func(r rune) bool { return r == ',' })
}
