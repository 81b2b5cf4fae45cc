package labels

import (
	"slices"
	"strconv"
	"strings"

	"drover/internal/errs"
)

const maxSelector = 16 << 10

// Selector matches sets of labels. Its zero value matches everything.
type Selector struct {
	text  string
	terms []term
}

// term is one requirement of a selector: the key is there and its value passes, or, negated, the opposite.
type term struct {
	key     string
	passes  func(value string) bool
	negated bool
}

// Parse reads requirements that are separated by commas and must all hold: key=value, key==value, key!=value,
// key in (a,b), key notin (a,b), key>number, key<number, key and !key. An empty text is refused, so that an unset shell
// variable does not choose the whole fleet.
func Parse(text string) (Selector, error) {
	if len(text) > maxSelector {
		return Selector{}, errs.New(errs.Invalid, "the selector is longer than %d bytes", maxSelector)
	}
	s := Selector{text: strings.TrimSpace(text)}
	for _, part := range splitTerms(text) {
		t, err := parseTerm(strings.TrimSpace(part))
		if err != nil {
			return Selector{}, errs.New(errs.Invalid, "selector %.100q: %w", text, err).
				WithNext("write it as rack=a1, rack!=a1, 'rack in (a1,a2)', 'rack notin (a1)', rack or '!rack'")
		}
		s.terms = append(s.terms, t)
	}
	return s, nil
}

// Matches reports whether labels meet every requirement. != and notin also hold where the key is missing.
func (s Selector) Matches(labels Set) bool {
	for _, t := range s.terms {
		value, has := labels[t.key]
		if (has && t.passes(value)) == t.negated {
			return false
		}
	}
	return true
}

// Empty reports whether s is the zero value.
func (s Selector) Empty() bool { return len(s.terms) == 0 }

// String returns the text that s was read from.
func (s Selector) String() string { return s.text }

// splitTerms splits at the commas outside parentheses.
func splitTerms(text string) (parts []string) {
	from, inside := 0, false
	for i, c := range text {
		switch {
		case c == '(' || c == ')':
			inside = c == '('
		case c == ',' && !inside:
			parts, from = append(parts, text[from:i]), i+1
		}
	}
	return append(parts, text[from:])
}

func parseTerm(text string) (term, error) {
	if text == "" {
		return term{}, errs.New(errs.Invalid, "a requirement is missing")
	}
	end := strings.IndexAny(text, "=!<> \t")
	if key, negated := strings.CutPrefix(text, "!"); negated || end < 0 {
		key = strings.TrimSpace(key)
		return term{key, func(string) bool { return true }, negated}, CheckKey(key)
	}
	key, rest := text[:end], strings.TrimSpace(text[end:])
	if err := CheckKey(key); err != nil {
		return term{}, err
	}
	for _, op := range []string{"==", "!=", "=", "<", ">", "in", "notin"} {
		if operand, ok := strings.CutPrefix(rest, op); ok {
			passes, err := parseOperand(op, strings.TrimSpace(operand))
			return term{key, passes, op == "!=" || op == "notin"}, err
		}
	}
	return term{}, errs.New(errs.Invalid, "an operator is missing after %s", key)
}

// parseOperand returns the test that a value must pass, before any negation.
func parseOperand(op, operand string) (func(string) bool, error) {
	values := []string{operand}
	switch op {
	case "<", ">":
		bound, err := strconv.ParseInt(operand, 10, 64)
		if err != nil {
			return nil, errs.New(errs.Invalid, "%s needs a whole number", op)
		}
		return func(value string) bool {
			n, err := strconv.ParseInt(value, 10, 64)
			return err == nil && (op == "<" && n < bound || op == ">" && n > bound)
		}, nil
	case "in", "notin":
		list, opens := strings.CutPrefix(operand, "(")
		list, closes := strings.CutSuffix(list, ")")
		if !opens || !closes || strings.TrimSpace(list) == "" {
			return nil, errs.New(errs.Invalid, "%s needs values in parentheses", op)
		}
		values = strings.Split(list, ",")
	}
	for i := range values {
		values[i] = strings.TrimSpace(values[i])
		if err := checkValue(values[i]); err != nil {
			return nil, err
		}
	}
	return func(value string) bool { return slices.Contains(values, value) }, nil
}
