package report

import "drover/testenv/bench/sample"

// Measurement is an entry of features.json. Running its command replaces Origin and Figures; the rest is written by hand.
type Measurement struct {
	Name    string `json:"name"`
	Method  string `json:"method"`
	Command string `json:"command,omitempty"`
	// Once marks what `make bench-features` cannot repeat: a profile, or a run of another release or on another machine.
	Once bool `json:"once,omitempty"`
	Origin
	Figures []sample.Figure `json:"figures,omitempty"`
}

// Origin says which code was measured, and where.
type Origin struct {
	Commit  string `json:"commit,omitempty"`
	Machine string `json:"machine,omitempty"` // processors and kernel
	Details string `json:"details,omitempty"` // whatever else is known of the run
}
