package doctor

// The code in machine*.go checks a host as a whole: its CPU features, its kernel and CRIU versions, its worker's capabilities,
// and whether a workload's name is free there. Start with target.go.
