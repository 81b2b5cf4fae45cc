package worker

import (
	"net/http"

	"drover/internal/rpc"
	workerapi "drover/worker/api"
)

// directed handles the call in which a leader that gets no heartbeats from this host sends it the coordinators'
// addresses.
func (a *Agent) directed(_ *http.Request, in workerapi.Directions) (rpc.None, error) {
	a.learnAddresses(in.Coordinators)
	return rpc.None{}, nil
}

func (a *Agent) learnAddresses(addresses []string) {
	if a.directory.Learn(addresses) {
		a.log.Info("the coordinators have addresses that this worker's configuration lacks; it uses them until it stops",
			"coordinators", addresses)
	}
}
