package fleet

import (
	"drover/coordinator/internal/base"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// AwakeForArchive is like Awake, for the calls about off-site points and the files of points. It refuses a host of an older
// release.
func (f *Fleet) AwakeForArchive(host string) (workerapi.Calls, error) {
	w, err := f.Awake(host)
	if err != nil {
		return nil, err
	}
	if said := f.Report(host); !said.At.IsZero() && said.Facts.Format < 5 {
		return nil, errs.New(errs.Unavailable, "host %s runs an older release of drover, which knows no off-site points and reads no files of points", host).
			WithNext("upgrade drover on %s: its services run on meanwhile", host)
	}
	return w, nil
}

// OffsiteReports returns what the hosts have reported of a workload's copy at a target, by host.
func (p *presence) OffsiteReports(name, target string) map[string]workerapi.OffsiteStatus {
	p.mu.Lock()
	defer p.mu.Unlock()
	all := map[string]workerapi.OffsiteStatus{}
	for host, kept := range p.points[name] {
		if st := kept.Offsite; st.Target == target {
			st.Error, st.Next, st.Damage = base.Short(st.Error), base.Short(st.Next), base.Short(st.Damage)
			all[host] = st
		}
	}
	return all
}
