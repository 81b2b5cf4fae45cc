package api

// ShutdownLabel set to "yes" allows a host to request its own drain. That needs an operator's consent, because a
// source controls what its trees run on their targets.
const ShutdownLabel = "drover/drain-at-shutdown"

// ShutdownStep is a host's report about its shutdown.
type ShutdownStep string

const (
	ShutdownBegins ShutdownStep = "begins" // cordon and drain the host
	ShutdownLate   ShutdownStep = "late"   // time is up; cancel the drain
	ShutdownOver   ShutdownStep = "over"   // the host is back; cancel the drain and lift the cordon
)
