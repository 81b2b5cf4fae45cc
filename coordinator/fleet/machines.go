package fleet

import (
	"net"
	"strings"

	"drover/coordinator/consensus"
	"drover/coordinator/record"
)

// SharesMachine reports whether a host runs on the machine of a coordinator. It matches them by the kernel's boot id, or
// by address, which covers one that has not been heard yet.
func (f *Fleet) SharesMachine(h record.Host, coordinator consensus.Server) bool {
	kernel, _, _ := strings.Cut(f.Report(h.Name).Facts.Boot, "+") // the rest counts soft reboots
	return kernel != "" && kernel == f.members.BootOf(coordinator.Name) || machineOf(h.Address) == machineOf(coordinator.Address)
}

// NeededForMajority reports whether the coordinators would have no majority without a host's machine.
func (f *Fleet) NeededForMajority(h record.Host, coordinators []consensus.Server) bool {
	voters, elsewhere := 0, 0
	for _, c := range coordinators {
		if !c.Voter {
			continue
		}
		voters++
		if !f.SharesMachine(h, c) {
			elsewhere++
		}
	}
	return elsewhere < voters && elsewhere <= voters/2
}

// OutlivesOne reports whether servers keep a majority after the loss of any one of them.
func OutlivesOne(servers []consensus.Server) bool {
	voters := 0
	for _, s := range servers {
		if s.Voter {
			voters++
		}
	}
	return voters-1 > voters/2
}

func machineOf(address string) string {
	machine, _, _ := net.SplitHostPort(address)
	return machine
}
