package services

import (
	"slices"
	"strings"

	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

// checkClosedPorts refuses the release of a workload with ports that only drover keeps closed.
func checkClosedPorts(w record.Workload, closed []workload.ClosedPort) error {
	var ports, flags []string
	for _, c := range closed {
		decision := workload.HostDecides(w.Owner, c.Port)
		if slices.Contains(w.Spec.Accepted, decision) { // the host has not reported that yet
			continue
		}
		ports = append(ports, c.String())
		if flag := "--accept " + workload.ShellWord(decision); !slices.Contains(flags, flag) {
			flags = append(flags, flag)
		}
	}
	if len(ports) == 0 {
		return nil
	}
	return errs.New(errs.Refused, "%s would be open to more clients, since drover keeps port %s", w.Name, strings.Join(ports, "; ")).
		WithNext("close that in the firewall of %s; then %s, and repeat the command", w.Owner, w.Spec.UpdateWith(strings.Join(flags, " ")))
}
