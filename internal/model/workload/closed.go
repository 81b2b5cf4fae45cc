package workload

// ClosedPort is a port of a workload that drover keeps closed to some clients, because the firewall of a former host did.
type ClosedPort struct {
	Port string `json:"port"` // such as "53/udp"
	To   string `json:"to"`   // the clients, in words
}

func (c ClosedPort) String() string { return c.Port + " closed to " + c.To }

// HostDecides returns the decision that on one host, nothing but its own firewall closes a port.
func HostDecides(host, port string) string { return "host-firewall:" + host + ":" + port }
