//go:build race

package coordinator

import "runtime"

// All timers of a synctest bubble share one context of the race detector, which can crash if two fire in parallel
// (go.dev/issue/78156). The detector finds races on one CPU too.
func init() { runtime.GOMAXPROCS(1) }
