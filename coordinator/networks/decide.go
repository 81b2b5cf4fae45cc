package networks

import (
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/routes"
	"drover/internal/protocol"
)

// A host that misses a change of the encryption or of the keys is cut off from the others. So each change waits until
// all hosts answer.

// hearing returns what a host has last said of its end of the tunnel, and whether it still answers.
type hearing func(host string) (said routes.Report, answers bool)

// inTunnel returns the hosts that are an end of the tunnel now, by name.
func inTunnel(s *record.State) (hosts []record.Host) {
	for _, h := range node.Sorted(s.Hosts) {
		if h.Tunnel.Number != 0 && len(s.Routing.Networks) > 0 {
			hosts = append(hosts, h)
		}
	}
	return hosts
}

func allAnswer(s *record.State, heard hearing) error {
	for _, h := range inTunnel(s) {
		if _, answers := heard(h.Name); !answers {
			return errs.New(errs.Conflict, "host %s does not answer, and would be cut off from the networks", h.Name).
				WithNext("start its worker; if the host is gone: drover rm host/%s", h.Name)
		}
	}
	return nil
}

// obstacle says why the tunnel's encryption cannot be changed now.
func obstacle(s *record.State, heard hearing, to routes.Encryption) error {
	if s.Level() <= protocol.Previous {
		return node.UpgradeUnfinished("an encrypted tunnel")
	}
	if err := allAnswer(s, heard); err != nil {
		return err
	}
	for _, h := range inTunnel(s) {
		if said, _ := heard(h.Name); to == routes.Encrypted && (h.Tunnel.Key.IsZero() || said.Key.IsZero()) {
			return errs.New(errs.Conflict, "host %s has reported no key for the tunnel", h.Name).
				WithNext("if that lasts, its kernel has neither WireGuard nor tun devices: run modprobe wireguard there")
		}
	}
	for _, m := range node.Sorted(s.Migrations) {
		if !m.Phase.Final() && s.Workloads[m.Workload].Spec.Network != "" { // the packets that it diverts would be lost
			return errs.New(errs.Conflict, "service %s is moving", m.Workload).WithNext("wait for that: drover watch %s", m.Workload)
		}
	}
	return nil
}

// isPending reports whether the cluster has networks that wait to be encrypted.
func isPending(s *record.State) bool {
	return s.Routing.Tunnel.Encryption == routes.Pending && len(s.Routing.Networks) > 0
}

// whyPending says what the encryption of the networks waits for, or returns nil.
func whyPending(s *record.State, heard hearing) error {
	if !isPending(s) {
		return nil
	}
	return obstacle(s, heard, routes.Encrypted)
}

// plainReasons has whyPending as a problem. An unfinished upgrade is reported elsewhere.
func plainReasons(s *record.State, heard hearing) []reason.Reason {
	why := whyPending(s, heard)
	if why == nil || s.Level() <= protocol.Previous {
		return nil
	}
	return []reason.Reason{reason.New(reason.NetworkPlain, "the networks are not encrypted yet: %v", why).WithCommand("%s", errs.NextOf(why))}
}
