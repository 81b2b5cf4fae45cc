package api

import "slices"

// FindingsForPrevious returns a copy of findings that a peer of protocol.Previous can read.
func FindingsForPrevious(findings []Finding) []Finding {
	findings = slices.Clone(findings)
	for i := range findings {
		findings[i].Decision = ""
	}
	return findings
}
