// Package labels implements labels for hosts and workloads, and label selectors. The syntax is that of Kubernetes.
package labels

import (
	"maps"
	"slices"
	"strings"

	"drover/internal/errs"
)

// Max is how many labels one host or workload may have.
const Max = 64

const (
	maxName   = 63
	maxPrefix = 253
	nameRule  = "at most 63 letters, digits, '-', '_' and '.', with a letter or digit at both ends"
)

// Set is the labels of one host or workload, by key.
type Set map[string]string

// Check refuses a set that is too large, or has a key or a value that no selector could name.
func (s Set) Check() error {
	if len(s) > Max {
		return errs.New(errs.Invalid, "%d labels are too many: at most %d", len(s), Max)
	}
	for _, key := range slices.Sorted(maps.Keys(s)) {
		if err := CheckKey(key); err != nil {
			return err
		}
		if err := checkValue(s[key]); err != nil {
			return err
		}
	}
	return nil
}

// With returns a copy of s that has the labels of set and lacks the keys in remove; nil if none is left.
func (s Set) With(set Set, remove ...string) Set {
	out := Set{}
	maps.Copy(out, s)
	maps.Copy(out, set)
	for _, key := range remove {
		delete(out, key)
	}
	if len(out) == 0 {
		return nil
	}
	return out
}

// String returns the labels as "a=1,b=2", sorted by key.
func (s Set) String() string {
	var pairs []string
	for _, key := range slices.Sorted(maps.Keys(s)) {
		pairs = append(pairs, key+"="+s[key])
	}
	return strings.Join(pairs, ",")
}

// ParseSet reads "a=1,b=2".
func ParseSet(text string) (Set, error) {
	s := Set{}
	for pair := range strings.SplitSeq(text, ",") {
		key, value, ok := strings.Cut(pair, "=")
		if !ok {
			return nil, errs.New(errs.Invalid, "label %.100q is not of the form KEY=VALUE", pair)
		}
		s[key] = value
	}
	return s, s.Check()
}

// CheckKey validates a key: a name with an optional prefix of a DNS name and a slash.
func CheckKey(key string) error {
	name := key
	if prefix, rest, ok := strings.Cut(key, "/"); ok {
		if !isPrefix(prefix) {
			return errs.New(errs.Invalid, "label key %.100q: the part before the slash is no DNS name in lower case", key)
		}
		name = rest
	}
	if !isName(name) {
		return errs.New(errs.Invalid, "%.100q is no label key: a key has %s", key, nameRule)
	}
	return nil
}

func checkValue(value string) error {
	if value != "" && !isName(value) {
		return errs.New(errs.Invalid, "%.100q is no label value: a value has %s", value, nameRule)
	}
	return nil
}

func isName(s string) bool {
	const inner = "-_."
	foreign := func(c rune) bool {
		return (c < 'a' || c > 'z') && (c < 'A' || c > 'Z') && (c < '0' || c > '9') && !strings.ContainsRune(inner, c)
	}
	return s != "" && len(s) <= maxName && strings.Trim(s, inner) == s && !strings.ContainsFunc(s, foreign)
}

func isPrefix(s string) bool {
	for part := range strings.SplitSeq(s, ".") {
		if !isName(part) {
			return false
		}
	}
	return len(s) <= maxPrefix && s == strings.ToLower(s) && !strings.Contains(s, "_")
}
