package main

import (
	"fmt"
	"slices"
	"strconv"

	"go.yaml.in/yaml/v4"

	"drover/cmd/drover/internal/yamldoc"
)

// maxKeys exceeds the number of keys that any part of a plan has.
const maxKeys = 64

// parsePlan parses a plan, and refuses what would keep the decoder busy for long: it compares every two keys of a
// mapping, and reports each equal pair. It returns io.EOF if there is no document.
func parsePlan(text []byte) (*yaml.Node, error) {
	doc, err := yamldoc.Parse(text)
	if err != nil {
		return nil, err
	}
	return doc, checkKeys(doc)
}

func checkKeys(n *yaml.Node) error {
	if n.Kind == yaml.MappingNode {
		if keys := len(n.Content) / 2; keys > maxKeys {
			return fmt.Errorf("line %d: %d keys begin here, far more than any part of a plan has", n.Line, keys)
		}
		lines := map[string]int{}
		for i := 0; i < len(n.Content); i += 2 {
			key := n.Content[i]
			if first, twice := lines[key.Value]; twice {
				return fmt.Errorf("line %d: key %.100q is already defined at line %d", key.Line, key.Value, first)
			}
			lines[key.Value] = key.Line
		}
	}
	for _, inner := range n.Content {
		if err := checkKeys(inner); err != nil {
			return err
		}
	}
	return nil
}

// countKeys are the keys whose values are planCounts.
var countKeys = []string{"parallel", "per_source", "per_target", "max_rounds", "throttle"}

// octals lists the counts that YAML does not read as the decimal number that they look like.
func octals(n *yaml.Node) (found []string) {
	for i, inner := range n.Content {
		if n.Kind == yaml.MappingNode && i%2 == 1 && slices.Contains(countKeys, n.Content[i-1].Value) {
			var read int
			if decimal, err := strconv.Atoi(inner.Value); err == nil && inner.Decode(&read) == nil && read != decimal {
				found = append(found, fmt.Sprintf("%s in line %d is %d", inner.Value, inner.Line, read))
			}
		}
		found = append(found, octals(inner)...)
	}
	return found
}
