package engine

import "time"

// RoundReport summarizes a round of a tracker, as the APIs report it.
type RoundReport struct {
	Tracker   string        `json:"tracker"`            // its name; "hash" if it fell back to hashing every process
	Scanned   uint64        `json:"scanned"`            // pages examined
	Emitted   uint64        `json:"emitted"`            // pages emitted
	Again     uint64        `json:"again,omitempty"`    // additional pages emitted a second time; see track.Exact
	Coarse    uint64        `json:"coarse,omitempty"`   // additional pages that the kernel reported although they are as before
	Shared    uint64        `json:"-"`                  // the scanned pages that are shared memory, which is always hashed
	Processes int           `json:"processes"`          // of the tree, at the end of the round
	Mappings  uint64        `json:"mappings,omitempty"` // in all processes; 0 if unknown
	Took      time.Duration `json:"took_ns"`
	// Stopped is the longest time that the tracker stopped a thread, or held up a process's page faults. Stops counts
	// all such times, and AllStopped is their sum.
	Stopped    time.Duration `json:"stopped_ns,omitempty"`
	Stops      int           `json:"stops,omitempty"`
	AllStopped time.Duration `json:"all_stopped_ns,omitempty"`
	// Fallback explains to a user which tracker failed, or which processes are hashed instead of watched. It is "" if
	// neither happened.
	Fallback string `json:"fallback,omitempty"`
}
