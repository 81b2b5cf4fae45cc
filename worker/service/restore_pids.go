package service

import (
	"log/slog"

	"drover/engine/inject"
	"drover/worker/records"
	"drover/worker/tree/pids"
)

// planPids gives an incoming tree a pid namespace if one of its pids is taken. Else it keeps new processes, including
// the keeper and CRIU, from taking them.
func planPids(log *slog.Logger, r *records.Record, wanted []int) {
	if len(wanted) == 0 {
		return
	}
	here, err := pids.Read()
	taken := len(here.Taken(wanted)) > 0
	fit := here.FitInNamespace(wanted)
	if err == nil && (!taken || !fit) {
		err = here.Avoid(wanted)
		taken = taken || pids.AnyInUse(wanted) // the counter may have reached them since it was read
	}
	if taken && fit {
		r.Place.PidCounter = pids.NamespaceCounter(wanted)
	}
	if err != nil {
		log.Warn("new processes may take an incoming tree's pids", "error", err)
	}
}

// planRestoredPids is planPids for a restore. A trial always gets a namespace if it can: a move or a recovery may need the same pids
// meanwhile.
func (svc *Service) planRestoredPids(r *records.Record, wanted []int) {
	if svc.host.isTrial && inject.Supported && len(wanted) > 0 {
		if here, err := pids.Read(); err == nil && here.FitInNamespace(wanted) {
			r.Place.PidCounter = pids.NamespaceCounter(wanted)
			return
		}
	}
	planPids(svc.host.log, r, wanted)
}
