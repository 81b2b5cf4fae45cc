package migration

import "time"

// Mode says whether a move takes the processes along. "" is Live, except in a plan, where the workload's fallback
// applies. A recorded migration has "" or Cold.
type Mode string

const (
	Live Mode = "live" // the processes go on where they were
	Cold Mode = "cold" // they are stopped, and the program is started on the target, on its files
	Auto Mode = "auto" // Live if the doctor allows that, else Cold
)

// ColdGuess is the predicted time to stop and start a program that has never moved cold.
const ColdGuess = 2 * time.Second

// Defaults of a cold move's time limits. The option --freeze-deadline replaces both.
const (
	DefaultStopTime  = 5 * time.Minute // from the order to stop to the verdict
	DefaultStartTime = 2 * time.Minute // from the start on the target until it has passed its probe
)
