package views

import (
	"maps"
	"time"
)

// Seen detects what is new in a series of snapshots. It maps each key to the time of the last snapshot that had it.
type Seen map[string]time.Time

// Add notes a key, and reports whether it is new.
func (s Seen) Add(key string, now time.Time) bool {
	_, known := s[key]
	s[key] = now
	return !known
}

// Prune forgets the keys that no snapshot has had for an hour. One snapshot without a key proves nothing: a deposed
// leader may have answered.
func (s Seen) Prune(now time.Time) {
	maps.DeleteFunc(s, func(_ string, last time.Time) bool { return now.Sub(last) > time.Hour })
}
