package doctor

// The code in sets*.go finds the workloads that must move together with a given one, because they talk to it over loopback, a
// unix socket or a container network. Such workloads form a set. Start with sets.go.
