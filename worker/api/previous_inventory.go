package api

// ReleaseMarks are the fields of an Inventory by which a leader of protocol.Previous keeps a tree from older targets.
// Nothing here reads them, but a source of that protocol sends them.
type ReleaseMarks struct {
	// NeedsPrevious makes such a leader refuse a live move to any target below its own protocol. It is always set.
	NeedsPrevious bool `json:"arm64_registers,omitempty"`

	MappedLocks     bool     `json:"locks_on_mapped_files,omitempty"`
	Semaphores      bool     `json:"eventfd_semaphores,omitempty"`
	CutsServices    bool     `json:"connections_to_host_services,omitempty"`
	NetworkSettings []string `json:"network_settings,omitempty"`
}
