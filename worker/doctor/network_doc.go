package doctor

// The code in network*.go checks whether a target can take a workload's IP address and ports (address.go), and what the
// workload has configured in its own network namespace (namespace.go). Start with address.go.
