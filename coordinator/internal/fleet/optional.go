package fleet

import workerapi "drover/worker/api"

// Discoverer is like Awake, for the calls about services that are no workloads.
func (f *Fleet) Discoverer(host string) (workerapi.Discoverer, error) {
	w, err := f.Awake(host)
	if err != nil {
		return nil, err
	}
	return workerapi.DiscovererOf(w.(permitting).Worker), nil
}

// Router is like Awake, for the calls about cluster networks.
func (f *Fleet) Router(host string) (workerapi.Router, error) {
	w, err := f.Awake(host)
	if err != nil {
		return nil, err
	}
	return workerapi.RouterOf(w.(permitting).Worker), nil
}

// RangeChecker is like Awake, for the call that precedes a new network.
func (f *Fleet) RangeChecker(host string) (workerapi.RangeChecker, error) {
	w, err := f.Awake(host)
	if err != nil {
		return nil, err
	}
	return workerapi.RangeCheckerOf(w.(permitting).Worker), nil
}
