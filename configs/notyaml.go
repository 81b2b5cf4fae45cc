package configs

import (
	"fmt"
	"regexp"
	"strings"

	"drover/internal/textfile"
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
func WhyNotYAML(text []byte, err error) string {
	said, syntax := strings.CutPrefix(err.Error(), "yaml: ")
	if !syntax { // it is YAML
		return said
	}
	n := 0
	decoded, _ := textfile.Decode(text) // what is no text has no lines
	for line := range strings.Lines(decoded) {
		n++
		for _, fault := range notYAML {
			if fault.line.MatchString(line) {
				return fmt.Sprintf("line %d %s", n, fault.is)
			}
		}
	}
	return said
}
