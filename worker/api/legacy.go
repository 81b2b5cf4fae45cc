package api

import "strings"

// Repeats reports whether a finding of a recorded move repeats one of that other member of its set. Releases up to 0.4.0
// have stored no Member, and only begin Detail with its name.
func (f Finding) Repeats(member string) bool {
	if f.Member != "" {
		return f.Member == member
	}
	return strings.HasPrefix(f.Detail, member+": ")
}
