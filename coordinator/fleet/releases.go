package fleet

import (
	"net/http"

	"drover/internal/protocol"
	workerapi "drover/worker/api"
)

// RefuseTooOld returns an error that names a host and its release, if it has said that it speaks a protocol below the
// cluster's level.
//
// Such a host gets no orders. Its heartbeats are still answered: the replies renew its certificates and leases, and
// fence a copy that another host has replaced.
func (f *Fleet) RefuseTooOld(host string) error {
	said := f.Report(host)
	if said.At.IsZero() || said.Facts.Format >= protocol.Current {
		return nil
	}
	return refuseTooOld(said.Facts, f.node.Level())
}

func refuseTooOld(facts workerapi.HostFacts, level int) error {
	if facts.Format < level {
		return protocol.TooOld("host "+facts.Name, facts.Format)
	}
	return nil
}

// refusal is a transport on which every call fails.
type refusal struct{ err error }

func (r refusal) RoundTrip(*http.Request) (*http.Response, error) { return nil, r.err }
