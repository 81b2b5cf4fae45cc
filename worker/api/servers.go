package api

// LocalServer is a server that a workload has connected to on its own host.
type LocalServer struct {
	// At is ADDRESS:PORT, the path of a Unix socket, or "@" and an abstract name.
	At string `json:"at"`
	// Workload is the server. If that is no workload, Program is its unit or name, and Host is where it runs.
	Workload string `json:"workload,omitempty"`
	Program  string `json:"program,omitempty"`
	Host     string `json:"host,omitempty"`
	// Named says that no connection was seen, and that the client's settings name At.
	Named bool `json:"named,omitempty"`
}

// Decision returns what an operator accepts to let the client use whatever server each host has there.
func (s LocalServer) Decision() string { return "server:" + s.At }
