package api

// HandBackRequest says how a workload is handed back.
type HandBackRequest struct {
	DryRun bool `json:"dry_run,omitempty"` // only check, and report what would stay
}

// HandedBack lists what remains of a workload that Calls.HandBack has released.
type HandedBack struct {
	Removal
	// AddressUnit is the path of the unit that adds Address at each boot. Without one, AddressProblem says why.
	AddressUnit    string `json:"address_unit,omitempty"`
	AddressProblem string `json:"address_problem,omitempty"`
	// Former lists the hosts that the workload has left, and that go on refusing to start Unit.
	Former []string `json:"former,omitempty"`
}
