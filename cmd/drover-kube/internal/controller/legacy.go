package controller

import "strings"

// wasOccupied is pods.Failure.Occupied for a failure that release 0.4.0 has noted, or whose move a leader of that release
// has rolled back. Only their text is stored.
func wasOccupied(why string) bool { return strings.Contains(why, "is not empty") }
