package controller

import "strings"

// wasOccupied is pods.Failure.Occupied for a failure of which only the text is stored: one that 0.4.0 has noted, or the
// rollback of a move whose volume got files just after the doctor's check.
func wasOccupied(why string) bool { return strings.Contains(why, "is not empty") }
