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
	"drover/internal/typo"
)

// nodes reads YAML nodes, and collects what is wrong with them. Unlike the library's decoder it keeps every scalar as
// it was written, and takes linear time for any file.
type nodes struct {
	problems []string
	spent    int // of maxExpanded
}

const (
	nodeCost  = 32 // what a node counts towards maxExpanded, besides its text
	maxMerged = 16 // levels of <<
)

func (r *nodes) fail(n *yaml.Node, format string, args ...any) {
	if r.spent <= maxExpanded {
		r.problems = append(r.problems, fmt.Sprintf("line %d: ", n.Line)+fmt.Sprintf(format, args...))
	}
}

// check notes an error, if there is one, with its advice.
func (r *nodes) check(n *yaml.Node, err error) {
	if next := errs.NextOf(err); next != "" && !strings.Contains(next, "--") { // a file has no flags
		r.fail(n, "%v (%s)", err, next)
	} else if err != nil {
		r.fail(n, "%v", err)
	}
}

// spend reports whether the file may grow by so many bytes.
func (r *nodes) spend(bytes int) bool {
	r.spent += nodeCost + bytes
	return r.spent <= maxExpanded
}

// resolve follows an alias. Once the file has grown too large, every node is empty.
func (r *nodes) resolve(n *yaml.Node) *yaml.Node {
	if n.Kind == yaml.AliasNode {
		n = n.Alias
	}
	if !r.spend(len(n.Value)) {
		return &yaml.Node{Kind: yaml.ScalarNode, Tag: "!!null"}
	}
	if !strings.HasPrefix(n.ShortTag(), "!!") || n.ShortTag() == "!!binary" {
		r.fail(n, "a value that begins with ! needs quotes")
	}
	return n
}

// blank reports whether nothing was written where a value belongs.
func blank(n *yaml.Node) bool { return n.Value == "" && n.ShortTag() == "!!null" }

// text returns a scalar as it was written.
func (r *nodes) text(n *yaml.Node) string {
	if n = r.resolve(n); n.Kind != yaml.ScalarNode {
		r.fail(n, "one value belongs here; if this is text, put it in quotes")
	}
	return n.Value
}

// word returns a scalar that cannot begin or end with a space.
func (r *nodes) word(n *yaml.Node) string { return strings.TrimSpace(r.text(n)) }

// keyword returns a word in lower case.
func (r *nodes) keyword(n *yaml.Node) string { return strings.ToLower(r.word(n)) }

var booleans = map[string]bool{"true": true, "yes": true, "on": true, "false": false, "no": false, "off": false}

func (r *nodes) flag(n *yaml.Node) bool {
	text := r.keyword(n)
	value, ok := booleans[text]
	if !ok {
		r.fail(n, "%.40q is neither true nor false", text)
	}
	return value
}

// count returns a decimal number above 0.
func (r *nodes) count(n *yaml.Node) int {
	text := r.word(n)
	count, err := strconv.Atoi(strings.TrimSuffix(text, ".0"))
	if err != nil || count < 1 {
		r.fail(n, "%.40q is not a whole number above 0", text)
		return 1
	}
	return count
}

func (r *nodes) duration(n *yaml.Node) time.Duration {
	d, err := configs.ParseDuration(r.text(n))
	r.check(n, err)
	return d
}

// list returns the items of a sequence. A single value is a list of one.
func (r *nodes) list(n *yaml.Node) []*yaml.Node {
	switch n = r.resolve(n); {
	case n.Kind == yaml.SequenceNode && r.spend(len(n.Content)):
		return n.Content
	case n.Kind == yaml.SequenceNode, blank(n):
		return nil
	}
	return []*yaml.Node{n}
}

// words returns a list of words.
func (r *nodes) words(n *yaml.Node) (all []string) {
	for _, item := range r.list(n) {
		all = append(all, r.word(item))
	}
	return all
}

// pair is a key of a mapping, with its value.
type pair struct {
	key       string
	at, value *yaml.Node
}

// pairs returns a mapping's own pairs, followed by those that it merges with << and does not override.
func (r *nodes) pairs(n *yaml.Node, what string, depth int) (all []pair) {
	switch n = r.resolve(n); {
	case blank(n):
		return nil
	case n.Kind != yaml.MappingNode:
		r.fail(n, "%s must have the form key: value", what)
		return nil
	case depth > maxMerged:
		r.fail(n, "<< is nested more than %d deep", maxMerged)
		return nil
	}
	lines := map[string]int{}
	var merged []*yaml.Node
	for i := 0; i < len(n.Content) && r.spend(0); i += 2 {
		p := pair{r.word(n.Content[i]), n.Content[i], n.Content[i+1]}
		if first, twice := lines[p.key]; twice {
			r.fail(p.at, "key %.100q is already defined at line %d", p.key, first)
		} else if lines[p.key] = p.at.Line; p.key == "<<" {
			merged = r.list(p.value)
		} else {
			all = append(all, p)
		}
	}
	for _, from := range merged {
		for _, p := range r.pairs(from, "what << merges", depth+1) {
			if _, overridden := lines[p.key]; !overridden {
				lines[p.key], all = p.at.Line, append(all, p)
			}
		}
	}
	return all
}

// readers has, for each key of a mapping, the function that reads its value.
type readers map[string]func(*yaml.Node)

// fields reads a mapping with fixed keys, and returns them. It ignores keys that begin with x-, which can hold anchors.
// A key whose value is null is not read, and is returned with a nil node.
func (r *nodes) fields(n *yaml.Node, what string, known readers) map[string]*yaml.Node {
	given := map[string]*yaml.Node{}
	for _, p := range r.pairs(n, what, 0) {
		key := strings.ReplaceAll(p.key, "-", "_") // as the flags are spelled
		if known[otherKeys[key]] != nil {
			key = otherKeys[key]
		}
		switch read := known[key]; {
		case strings.HasPrefix(p.key, "x-"):
		case read == nil && foreignKeys[key] != "":
			r.fail(p.at, "%s has no key %q (%s)", what, p.key, foreignKeys[key])
		case read == nil && len(r.problems) >= errs.MaxListed: // it is only counted
			r.fail(p.at, "%s has no key %.100q", what, p.key)
		case read == nil:
			r.fail(p.at, "%s has no key %.100q%s", what, p.key, closest(key, known))
		case given[key] != nil:
			r.fail(p.at, "key %s is already defined at line %d", key, given[key].Line)
		case blank(p.value):
			r.fail(p.at, "%s has no value", key)
		case p.value.ShortTag() == "!!null":
			given[key] = nil
		default:
			given[key] = p.at
			read(p.value)
		}
	}
	return given
}

// closest names the known key that a wrong one resembles, if there is one.
func closest(wrong string, known readers) string {
	keys := slices.Sorted(maps.Keys(known))
	if key := typo.Meant(wrong, keys); key != "" {
		return ", but " + key
	}
	for _, key := range keys {
		if len(wrong) > 2 && (strings.HasPrefix(strings.ToLower(wrong), key) || strings.HasPrefix(key, strings.ToLower(wrong))) {
			return ", but " + key
		}
	}
	return ""
}
