package migration

import "time"

// Defaults and maximums of a migration's time limits.
const (
	DefaultDowntime = 300 * time.Millisecond // blackout budget
	MaxDowntime     = time.Hour

	DefaultProbation = 2 * time.Second // how long the source is held after the release
	MaxProbation     = time.Hour

	DefaultDeadline = 30 * time.Minute // from admission to the verdict
	MaxDeadline     = 7 * 24 * time.Hour
)

// KeepSourceFor is how long a move keeps its frozen source if the target's copy has died and cannot be reclaimed.
const KeepSourceFor = 24 * time.Hour
