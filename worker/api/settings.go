package api

// Settings are those settings of a tree that a target must support.
type Settings struct {
	// Limits holds the cgroup files that differ from their defaults, such as "memory.max": "2147483648".
	Limits map[string]string `json:"limits,omitempty"`
	// Pinned lists the CPU sets that threads are bound to, such as "0-3,8".
	Pinned []string `json:"pinned,omitempty"`
	// IOPriority is true if a thread has its own I/O priority.
	IOPriority bool `json:"io_priority,omitempty"`
	// LeastOOM is the lowest oom_score_adj of a process, if that is below 0.
	LeastOOM int `json:"least_oom,omitempty"`
	// Outgrows is how many bytes the tree grows by when restored, if that puts it above its memory.max.
	Outgrows int64 `json:"outgrows,omitempty"`
}

// Accounts maps a host's user and group ids to names.
type Accounts struct {
	Users  map[int]string `json:"users,omitempty"`
	Groups map[int]string `json:"groups,omitempty"`
}
