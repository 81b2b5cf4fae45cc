package configs

import (
	"errors"
	"fmt"
	"regexp"
	"strings"

	"go.yaml.in/yaml/v4"

	"drover/internal/text"
)

// notYAML lists mistakes in pasted and hand-typed files that the YAML parser does not explain.
var notYAML = []struct {
	line *regexp.Regexp
	is   string
}{
	{regexp.MustCompile("^\ufeff?\\s*```"), "has ``` of a document that this was copied from: take it out"},
	{regexp.MustCompile(`^ *\t+ *[^\s#]`), "is indented by a tab: use spaces"},
	{regexp.MustCompile("^[^#]*[\u00a0\u202f]"), "has a no-break space: write a plain one"},
}

// WhyNotYAML explains what is wrong with a text for which the parser has returned err.
func WhyNotYAML(content []byte, err error) string {
	syntax, ok := errors.AsType[*yaml.LoadError](err)
	if !ok { // it is YAML
		return err.Error()
	}
	n := 0
	decoded, _ := text.Decode(content) // what is no text has no lines
	for line := range strings.Lines(decoded) {
		n++
		for _, fault := range notYAML {
			if fault.line.MatchString(line) {
				return fmt.Sprintf("line %d %s", n, fault.is)
			}
		}
	}
	at := min(syntax.Mark.Line, n) // the parser puts the end of a text into the line after its last
	if at == 0 {
		return syntax.Message
	}
	return fmt.Sprintf("line %d: %s", at, syntax.Message)
}
