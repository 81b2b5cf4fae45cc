// Package yamldoc parses a YAML file that must hold one document, as plans and definitions do.
package yamldoc

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"go.yaml.in/yaml/v4"
)

// Parse returns the top node of a text's only document. It returns io.EOF if there is none.
func Parse(text []byte) (*yaml.Node, error) {
	dec := yaml.NewDecoder(bytes.NewReader(text))
	var doc yaml.Node
	if err := dec.Decode(&doc); err != nil {
		return nil, err
	}
	for {
		var more yaml.Node
		switch err := dec.Decode(&more); {
		case errors.Is(err, io.EOF):
			return doc.Content[0], nil
		case err != nil:
			return nil, err
		case more.Content[0].Tag != "!!null": // a last --- begins nothing
			return nil, fmt.Errorf("line %d: it holds more than one document", more.Line)
		}
	}
}
