package api

import (
	"slices"

	"drover/internal/rpc"
)

// FindingsForPrevious returns a copy of findings that a peer of protocol.Previous can read.
func FindingsForPrevious(findings []Finding) []Finding {
	findings = slices.Clone(findings)
	for i := range findings {
		findings[i].Decision = ""
		findings[i].Code = ""
		findings[i].Member = ""
	}
	return findings
}

// CodePreviousFindings gives findings the codes that a peer of protocol.Previous has not set, or has dropped.
func CodePreviousFindings(findings []Finding) {
	for i, f := range findings {
		if f.Code == "" {
			findings[i].Code = rpc.PreviousFindingCode(f.Host, f.Detail, f.Mend)
		}
	}
}
