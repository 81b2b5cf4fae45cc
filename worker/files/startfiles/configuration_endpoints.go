package startfiles

import (
	"regexp"
	"slices"
	"strings"
	"unicode"
)

// endpoint matches a port on loopback, or the path of a Unix socket as servers' configurations write it.
var endpoint = regexp.MustCompile(`(?:^|[^\w.-])((?:127(?:\.\d{1,3}){3}|localhost|\[::1\]):\d{1,5})\b|unix:/*(/[\w./@+-]+)|(/[\w./@+-]+\.sock(?:et)?)\b`)

// Endpoints returns the ports on loopback and the Unix sockets that a program's configuration names outside comments,
// or that occur in words, such as its arguments and variables. It may connect to those, or listen there.
func (h ConfigHost) Endpoints(p ConfigProgram, words []string) (all []string) {
	for _, word := range words {
		all = append(all, endpointsIn(word)...)
	}
	for line := range h.settings(slices.DeleteFunc(h.own(p.Names, p.Args), h.ignores)) {
		all = append(all, endpointsIn(line)...)
	}
	return slices.Compact(slices.Sorted(slices.Values(all)))
}

// Words returns the names and IP addresses in the same places as Endpoints, among other words. A name with dots is also
// there up to its first dot.
func (h ConfigHost) Words(p ConfigProgram, texts []string) map[string]bool {
	all := map[string]bool{}
	lines := slices.AppendSeq(slices.Clone(texts), h.settings(slices.DeleteFunc(h.own(p.Names, p.Args), h.ignores)))
	isSeparator := func(r rune) bool {
		return !unicode.IsLetter(r) && !unicode.IsDigit(r) && !strings.ContainsRune(".:-", r)
	}
	for _, line := range lines {
		for word := range strings.FieldsFuncSeq(strings.ToLower(line), isSeparator) {
			all[word] = true // an IPv6 address
			for part := range strings.SplitSeq(word, ":") {
				label, _, _ := strings.Cut(part, ".")
				all[part], all[label] = true, true
			}
		}
	}
	return all
}

func endpointsIn(text string) (all []string) {
	if !strings.Contains(text, ":") && !strings.Contains(text, ".sock") { // most lines
		return nil
	}
	for _, m := range endpoint.FindAllStringSubmatch(text, -1) {
		all = append(all, m[1]+m[2]+m[3])
	}
	return all
}
