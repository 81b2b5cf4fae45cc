package move

import (
	"fmt"
	"time"
)

// writesMatter reports whether the blackout could fit allowed if the tree wrote less.
func (p Prediction) writesMatter(allowed time.Duration) bool {
	return p.idle <= allowed && p.Blackout-p.idle > negligible
}

// Advice says what helps a strict move whose blackout exceeds allowed.
func (p Prediction) Advice(allowed time.Duration) string {
	const accept = "allow more with --downtime, or accept a longer pause with --strict=false"
	switch {
	case p.idle > allowed:
		return fmt.Sprintf("%s: it would take %s even if it wrote nothing", accept, p.idle.Round(time.Millisecond))
	case !p.writesMatter(allowed):
		return accept
	}
	advice := "allow more with --downtime, let it be slowed down with --policy must-move, or move it when it writes less"
	if p.DirtyRate < 1 { // it writes files
		return advice
	}
	return fmt.Sprintf("%s (now %.0f pages a second)", advice, p.DirtyRate)
}
