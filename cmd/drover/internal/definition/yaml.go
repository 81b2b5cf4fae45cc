package definition

import (
	"bytes"
	"errors"
	"fmt"
	"io"

	"go.yaml.in/yaml/v4"

	"drover/configs"
	"drover/internal/errs"
)

// YAMLReader strictly reads the YAML files that people write for commands: definitions, plans of moves and sites' plans.
// Unlike the library's decoder it keeps every scalar as it was written, names every mistake with its line in the file's
// own terms, and takes linear time for any file. Start with YAMLReader.Document.

// Document reads a text whose only document is a mapping, as Fields does. It reports whether the text is such YAML.
func (r *YAMLReader) Document(text []byte, what string, known YAMLKeys) (parsed bool) {
	doc, err := parse(text)
	switch {
	case errors.Is(err, io.EOF):
		r.Problems = append(r.Problems, "it is empty")
	case err != nil:
		r.Problems = append(r.Problems, configs.WhyNotYAML(text, err))
	default:
		r.Fields(doc, what, known)
	}
	return err == nil
}

// Err returns the problems of the named file, or nil. verb is the command whose help shows the format.
func (r *YAMLReader) Err(name, verb string) error {
	switch {
	case r.spent > maxExpanded:
		return errs.New(errs.Invalid, "%s: with its aliases and environment files it is larger than %d MiB", name, maxExpanded>>20).
			WithNext("split it into several files")
	case len(r.Problems) > 0:
		return errs.New(errs.Invalid, "%s: %s", name, errs.List(r.Problems)).WithNext("drover %s --help shows the format", verb)
	}
	return nil
}

// parse returns the top node of a text's only document. It returns io.EOF if there is none.
func parse(text []byte) (*yaml.Node, error) {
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
