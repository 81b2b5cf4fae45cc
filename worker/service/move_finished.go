package service

import "drover/internal/model/migration"

// Alive reports whether the accepted tree's root still runs.
//
// It withholds how the root has ended if another container of its pod has finished. The kubelet then ends the sidecars,
// and a RECLAIM on their account would make that container do its last work twice.
func (s *Reservation) Alive() (alive bool, code *int, signal int) {
	alive, code, signal = s.rootState()
	if (signal != 0 || code != nil && *code != 0) && s.otherHasFinished() {
		return false, nil, 0
	}
	return alive, code, signal
}

// otherHasFinished reports whether a container that has arrived in the same pod has exited with code 0.
func (s *Reservation) otherHasFinished() bool {
	pod := s.record.Spec.Traits().SetDirectory
	for _, r := range s.svc.host.here.Store.Others(s.svc.Name) {
		if pod == "" || r.Role != migration.Target || r.Spec.Traits().SetDirectory != pod {
			continue
		}
		other := &Reservation{svc: s.svc.host.service(r.Spec.Name), id: r.Migration, keeper: s.svc.host.here.Keeper(r.Spec.Name)}
		if _, code, signal := other.rootState(); code != nil && *code == 0 && signal == 0 {
			return true
		}
	}
	return false
}
