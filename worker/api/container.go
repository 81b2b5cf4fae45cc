package api

import "net/netip"

// Container is what a target needs to know about an incoming container.
type Container struct {
	ID     string `json:"id"`
	Name   string `json:"name"`
	Image  string `json:"image"`  // its id
	Cgroup string `json:"cgroup"` // below the mount point; the same on every host
	// Bytes that the image and the writable layer take on a disk.
	ImageBytes int64 `json:"image_bytes"`
	LayerBytes int64 `json:"layer_bytes"`
	// Setup holds the manager's settings by display name. The target's must match.
	Setup    map[string]string   `json:"setup"`
	Runtime  string              `json:"runtime"`
	Networks map[string][]string `json:"networks,omitempty"` // its addresses in each, as 10.88.0.2/16
	Ports    []Listener          `json:"ports,omitempty"`    // published host ports
	Paths    []string            `json:"paths,omitempty"`    // mounted host paths that do not move
	Masks    map[string]bool     `json:"masks,omitempty"`    // paths hidden from it, and whether its host has them
	AppArmor string              `json:"apparmor,omitempty"`

	Unit      ContainerUnit `json:"unit,omitzero"`
	UnitFiles []string      `json:"unit_files,omitempty"` // files that can be copied; the last one defines the unit
	UnitPaths []string      `json:"unit_paths,omitempty"` // paths that the unit needs and that do not move

	// Origin is the ID that it had on its first host, if its manager gives it a new one on each.
	Origin string `json:"origin,omitempty" since:"8,needed"`

	// Secrets has a digest of each of its secrets, by name. For docker it has one of each file that comes along, by path.
	Secrets map[string]string `json:"secrets,omitempty" since:"6,needed"`

	// Gateways are the host's addresses in its networks. Resolving names those of them that resolve the names of containers.
	Gateways  []netip.Addr `json:"gateways,omitempty" since:"6"`
	Resolving []string     `json:"resolving,omitempty" since:"6"`

	// Replaces are the ids of a restoring host's containers that give way to this one, if they have ended.
	Replaces []string `json:"replaces,omitempty" since:"5"`
}

// Addresses returns the container's addresses on bridges. A nil Container has none.
func (c *Container) Addresses() (all []netip.Addr) {
	if c == nil {
		return nil
	}
	for _, addresses := range c.Networks {
		for _, address := range addresses {
			if p, err := netip.ParsePrefix(address); err == nil {
				all = append(all, p.Addr())
			}
		}
	}
	return all
}

// HostAddresses returns the addresses that a host has while the container is there. A nil Container has none.
func (c *Container) HostAddresses() []netip.Addr {
	if c == nil {
		return nil
	}
	return c.Gateways
}

// ContainerUnit is the unit of systemd whose main process is a container's monitor.
type ContainerUnit struct {
	Name   string `json:"name"`
	Cgroup string `json:"cgroup"` // below the mount point
}
