package api

// HostAddressLabel marks a workload whose address was a host's own, and names the host on which it got that. When the workload
// is released or removed, its owner keeps the address for good.
const HostAddressLabel = "drover/host-address"

// Inherited is an address that a host keeps after the release or removal of a workload with HostAddressLabel.
type Inherited struct {
	Host    string `json:"host"`
	Address string `json:"address"`
	// Unit is the path of the unit that adds it at each boot. Without that and a Problem, it is the host's own address again.
	Unit    string `json:"unit,omitempty"`
	Problem string `json:"problem,omitempty"` // why the host does not keep it
}
