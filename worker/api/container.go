package api

import (
	"net/netip"
	"time"
)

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

	// Contents has a digest of all the files at each of Paths, UnitFiles and UnitPaths that must be equal on the target. It
	// is "" if they cannot be compared. Only the doctor sets it.
	Contents map[string]string `json:"contents,omitempty"`

	Unit      ContainerUnit `json:"unit,omitzero"`
	UnitFiles []string      `json:"unit_files,omitempty"` // files that can be copied; the last one defines the unit
	UnitPaths []string      `json:"unit_paths,omitempty"` // paths that the unit needs and that do not move

	// FilesOnly says why the container cannot be dumped, or is "". Its restore points then have no processes.
	FilesOnly string `json:"files_only,omitempty"`

	// Origin is the container's ID on its first host. It is set if the manager assigns a new ID on each host.
	Origin string `json:"origin,omitempty"`

	// Secrets maps the name of each of the container's secrets to a digest. For docker it maps the path of each file that
	// moves with the container to a digest.
	Secrets map[string]string `json:"secrets,omitempty"`

	// Project is the name of its compose project. Images has the images that come with it, by the names that the project uses.
	Project string           `json:"project,omitempty"`
	Images  map[string]Image `json:"images,omitempty"`

	// ProjectVolumes says that its found volumes are not just its own named ones, in order. An earlier release could not move
	// it on.
	ProjectVolumes bool `json:"project_volumes,omitempty"`

	// CopyBytes has the size of each volume of workload.Pod.Copies, by its name in the pod.
	CopyBytes map[string]int64 `json:"copy_bytes,omitempty"`
	// EditedSubPaths lists where a pod's container has an earlier version of a ConfigMap's or a Secret's file mounted.
	EditedSubPaths []string `json:"edited_subpaths,omitempty"`

	// Gateways are the host's addresses in the container's networks. Resolving lists the networks that provide DNS for
	// container names.
	Gateways  []netip.Addr `json:"gateways,omitempty"`
	Resolving []string     `json:"resolving,omitempty"`

	// Static lists those of its addresses that its user has chosen.
	Static []netip.Addr `json:"static,omitempty"`
	// NetworkOf names the container whose network namespace it joins. JoinedAddress is that one's first IPv4 address.
	NetworkOf     string `json:"network_of,omitempty"`
	JoinedAddress string `json:"joined_address,omitempty"`

	// Replaces lists the IDs of containers on the restoring host that this one may replace, if they have ended.
	Replaces []string `json:"replaces,omitempty"`
}

// Image describes an image of containers.
type Image struct {
	ID      string    `json:"id"`
	Created time.Time `json:"created,omitzero"`
	Bytes   int64     `json:"bytes"`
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
