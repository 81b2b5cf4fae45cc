package definition

import (
	"fmt"
	"maps"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"drover/configs"
	"drover/internal/errs"
	"drover/internal/text"
)

// YAMLReader reads YAML nodes, and collects what is wrong with them. Its zero value is ready.
type YAMLReader struct {
	Synonyms map[string]string // other spellings of keys
	Foreign  map[string]string // by a key of another format: why it has no equal here
	Problems []string

	spent int // of maxExpanded
}

const (
	maxExpanded = 64 << 20 // bytes, with aliases and included files written out
	nodeCost    = 32       // what a node counts towards maxExpanded, besides its text
	maxMerged   = 16       // levels of <<
)

// Fail notes a problem at a node's line.
func (r *YAMLReader) Fail(n *yaml.Node, format string, args ...any) {
	if r.spent <= maxExpanded {
		r.Problems = append(r.Problems, fmt.Sprintf("line %d: ", n.Line)+fmt.Sprintf(format, args...))
	}
}

// Check notes an error, if there is one, with its advice.
func (r *YAMLReader) Check(n *yaml.Node, err error) {
	if next := errs.NextOf(err); next != "" && !strings.Contains(next, "--") { // a file has no flags
		r.Fail(n, "%v (%s)", err, next)
	} else if err != nil {
		r.Fail(n, "%v", err)
	}
}

// Spend reports whether the file may grow by so many bytes.
func (r *YAMLReader) Spend(bytes int) bool {
	r.spent += nodeCost + bytes
	return r.spent <= maxExpanded
}

// Resolve follows an alias. Once the file has grown too large, every node is empty.
func (r *YAMLReader) Resolve(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	if !r.Spend(len(n.Value)) {
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null"}
	}
	if !strings.HasPrefix(n.ShortTag(), "!!") || n.ShortTag() == "!!binary" {
		r.Fail(n, "a value that begins with ! needs quotes")
	}
	return n
}

// blankYAML reports whether nothing was written where a value belongs.
func blankYAML(n *yaml.Node) bool { return n.Value == "" && n.ShortTag() == "!!null" }

// Text returns a scalar as it was written.
func (r *YAMLReader) Text(n *yaml.Node) string {
	if n = r.Resolve(n); n.Kind != yaml.ScalarNode {
		r.Fail(n, "one value belongs here; if this is text, put it in quotes")
	}
	return n.Value
}

// Word returns a scalar that cannot begin or end with a space.
func (r *YAMLReader) Word(n *yaml.Node) string { return strings.TrimSpace(r.Text(n)) }

// Keyword returns a word in lower case.
func (r *YAMLReader) Keyword(n *yaml.Node) string { return strings.ToLower(r.Word(n)) }

// Booleans has the words for true and false.
var Booleans = map[string]bool{"true": true, "yes": true, "on": true, "false": false, "no": false, "off": false}

// Flag returns one of Booleans.
func (r *YAMLReader) Flag(n *yaml.Node) bool {
	text := r.Keyword(n)
	value, ok := Booleans[text]
	if !ok {
		r.Fail(n, "%.40q is neither true nor false", text)
	}
	return value
}

// Number returns a whole, decimal number.
func (r *YAMLReader) Number(n *yaml.Node) int {
	text := r.Word(n)
	number, err := strconv.Atoi(strings.TrimSuffix(text, ".0"))
	if err != nil {
		r.Fail(n, "%.40q is not a whole number", text)
		return 1
	}
	return number
}

// Count returns a Number above 0.
func (r *YAMLReader) Count(n *yaml.Node) int {
	count := r.Number(n)
	if count < 1 {
		r.Fail(n, "%d is not a whole number above 0", count)
	}
	return max(count, 1)
}

// Duration returns a duration as the flags take it.
func (r *YAMLReader) Duration(n *yaml.Node) time.Duration {
	d, err := configs.ParseDuration(r.Text(n))
	r.Check(n, err)
	return d
}

// List returns the items of a sequence. A single value is a list of one.
func (r *YAMLReader) List(n *yaml.Node) []*yaml.Node {
	switch n = r.Resolve(n); {
	case n.Kind == yaml.SequenceNode && r.Spend(len(n.Content)):
		return n.Content
	case n.Kind == yaml.SequenceNode, blankYAML(n):
		return nil
	}
	return []*yaml.Node{n}
}

// Words returns a list of words.
func (r *YAMLReader) Words(n *yaml.Node) (all []string) {
	for _, item := range r.List(n) {
		all = append(all, r.Word(item))
	}
	return all
}

// YAMLPair is a key of a mapping, with its value.
type YAMLPair struct {
	Key       string
	At, Value *yaml.Node
}

// Pairs returns a mapping's own pairs, followed by those that it merges with << and does not override.
func (r *YAMLReader) Pairs(n *yaml.Node, what string) []YAMLPair { return r.pairs(n, what, 0) }

func (r *YAMLReader) pairs(n *yaml.Node, what string, depth int) (all []YAMLPair) {
	switch n = r.Resolve(n); {
	case blankYAML(n):
		return nil
	case n.Kind != yaml.MappingNode:
		r.Fail(n, "%s must have the form key: value", what)
		return nil
	case depth > maxMerged:
		r.Fail(n, "<< is nested more than %d deep", maxMerged)
		return nil
	}
	lines := map[string]int{}
	var merged []*yaml.Node
	for i := 0; i < len(n.Content) && r.Spend(0); i += 2 {
		p := YAMLPair{r.Word(n.Content[i]), n.Content[i], n.Content[i+1]}
		if first, twice := lines[p.Key]; twice {
			r.Fail(p.At, "key %.100q is already defined at line %d", p.Key, first)
		} else if lines[p.Key] = p.At.Line; p.Key == "<<" {
			merged = r.List(p.Value)
		} else {
			all = append(all, p)
		}
	}
	for _, from := range merged {
		for _, p := range r.pairs(from, "what << merges", depth+1) {
			if _, overridden := lines[p.Key]; !overridden {
				lines[p.Key], all = p.At.Line, append(all, p)
			}
		}
	}
	return all
}

// YAMLKeys has, for each key of a mapping, the function that reads its value.
type YAMLKeys map[string]func(*yaml.Node)

// Fields reads a mapping with fixed keys, and returns them. It ignores keys that begin with x-, which can hold anchors.
// A key whose value is null is not read, and is returned with a nil node.
func (r *YAMLReader) Fields(n *yaml.Node, what string, known YAMLKeys) map[string]*yaml.Node {
	given := map[string]*yaml.Node{}
	for _, p := range r.Pairs(n, what) {
		key := strings.ReplaceAll(p.Key, "-", "_") // as the flags are spelled
		if known[r.Synonyms[key]] != nil {
			key = r.Synonyms[key]
		}
		switch read := known[key]; {
		case strings.HasPrefix(p.Key, "x-"):
		case read == nil && r.Foreign[key] != "":
			r.Fail(p.At, "%s has no key %q (%s)", what, p.Key, r.Foreign[key])
		case read == nil && len(r.Problems) >= errs.MaxListed: // it is only counted
			r.Fail(p.At, "%s has no key %.100q", what, p.Key)
		case read == nil:
			r.Fail(p.At, "%s has no key %.100q%s", what, p.Key, closest(key, known))
		case given[key] != nil:
			r.Fail(p.At, "key %s is already defined at line %d", key, given[key].Line)
		case blankYAML(p.Value):
			r.Fail(p.At, "%s has no value", key)
		case p.Value.ShortTag() == "!!null":
			given[key] = nil
		default:
			given[key] = p.At
			read(p.Value)
		}
	}
	return given
}

// closest names the known key that a wrong one resembles, if there is one.
func closest(wrong string, known YAMLKeys) string {
	keys := slices.Sorted(maps.Keys(known))
	if key := text.Meant(wrong, keys); key != "" {
		return ", but " + key
	}
	for _, key := range keys {
		if len(wrong) > 2 && (strings.HasPrefix(strings.ToLower(wrong), key) || strings.HasPrefix(key, strings.ToLower(wrong))) {
			return ", but " + key
		}
	}
	return ""
}
