package api

// Settings are what was set on a tree, as far as a target has to offer something for it.
type Settings struct {
	// Limits are the files of the tree's cgroup that have not their default: "memory.max": "2147483648".
	Limits map[string]string `json:"limits,omitempty"`
	// Pinned are the sets of processors that threads are bound to, each as "0-3,8".
	Pinned []string `json:"pinned,omitempty"`
	// IOPriority says that a thread has one of its own.
	IOPriority bool `json:"io_priority,omitempty"`
	// LeastOOM is the lowest oom_score_adj of a process, if that is below 0.
	LeastOOM int `json:"least_oom,omitempty"`
	// Outgrows is how many bytes more the tree takes once it is rebuilt, if it is then above its memory.max.
	Outgrows int64 `json:"outgrows,omitempty"`
}

// Accounts are the names that a host has for users and groups, by their numbers.
type Accounts struct {
	Users  map[int]string `json:"users,omitempty"`
	Groups map[int]string `json:"groups,omitempty"`
}
