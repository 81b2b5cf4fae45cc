package api

// HostPids returns the host pids that the tree needs, or none if it has its own pid namespace.
func (i Inventory) HostPids() (all []int) {
	if i.OwnPidNS {
		return nil
	}
	for _, p := range i.Processes {
		all = append(append(all, p.Pid), p.TIDs...)
	}
	return all
}
