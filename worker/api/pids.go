package api

// HostPids returns the pids that the tree needs among those of its host: none if it has a pid namespace.
func (i Inventory) HostPids() (all []int) {
	if i.OwnPidNS {
		return nil
	}
	for _, p := range i.Processes {
		all = append(append(all, p.Pid), p.TIDs...)
	}
	return all
}
