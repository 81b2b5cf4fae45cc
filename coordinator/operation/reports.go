package operation

import (
	"cmp"
	"fmt"
	"slices"

	"drover/coordinator/api"
)

const (
	// maxPassing bounds the passing reports that wait for a slow watcher. A snapshot has the newest shownPassing.
	maxPassing   = 4000
	shownPassing = 50
	// maxBatch is how many reports one value of a watch has at most.
	maxBatch = 200
	// Each leader numbers its reports from a multiple of numbersPerLeader, because it does not know the last one's.
	numbersPerLeader = 1 << 32
)

// report adds a report. What the end of the term does to the steps is no result, and is not reported.
func (j *job) report(r api.Report) {
	if j.lasting.Err() != nil {
		return
	}
	j.update(func() {
		r.Number = uint64(j.state.Continued) * numbersPerLeader //nolint:gosec // a count
		if n := len(j.state.Reports); n > 0 {
			r.Number = max(r.Number, j.state.Reports[n-1].Number)
		}
		r.Number++
		j.state.Reports = append(j.state.Reports, r)
		if r.Passing {
			j.passing++
		}
		if j.passing > maxPassing {
			j.state.Reports = withoutPassing(j.state.Reports, maxPassing/2)
			j.passing -= maxPassing / 2
		}
	})
}

// reportOn reports the outcome of a step that has returned a workload.
func (j *job) reportOn(name string, w api.Workload, err error) {
	if err != nil {
		j.report(api.Report{Name: name, Failure: api.FailureOf(err)})
	} else {
		j.report(api.Report{Name: name, Workload: &w})
	}
}

// note reports something that a person should know.
func (j *job) note(format string, args ...any) {
	j.report(api.Report{Note: fmt.Sprintf(format, args...)})
}

// doing reports what the operation is busy with.
func (j *job) doing(format string, args ...any) {
	j.report(api.Report{Note: fmt.Sprintf(format, args...), Passing: true})
}

// withoutPassing returns a copy of the reports without the oldest n passing ones.
func withoutPassing(all []api.Report, n int) (kept []api.Report) {
	for _, r := range all {
		if r.Passing && n > 0 {
			n--
		} else {
			kept = append(kept, r)
		}
	}
	return kept
}

// summary returns the operation without its reports.
func (j *job) summary() api.Operation {
	j.mu.Lock()
	defer j.mu.Unlock()
	o := j.state
	o.Reports = nil
	return o
}

// snapshot returns the operation with its reports. Of the passing ones it has the newest, and none after the end.
func (j *job) snapshot() api.Operation {
	j.mu.Lock()
	defer j.mu.Unlock()
	o := j.state
	outdated := j.passing
	if !o.HasEnded() {
		outdated -= shownPassing
	}
	o.Reports = withoutPassing(o.Reports, outdated)
	return o
}

// after returns the operation with the next reports after a number. While more are left, it has not ended.
func (j *job) after(number uint64) (o api.Operation, more bool) {
	j.mu.Lock()
	defer j.mu.Unlock()
	o = j.state
	first, _ := slices.BinarySearchFunc(o.Reports, number+1, func(r api.Report, n uint64) int { return cmp.Compare(r.Number, n) })
	o.Reports = slices.Clip(o.Reports[first:])
	if len(o.Reports) <= maxBatch {
		return o, false
	}
	return api.Operation{ID: o.ID, Verb: o.Verb, On: o.On, State: api.OperationRunning, By: o.By, Began: o.Began, Reports: o.Reports[:maxBatch]}, true
}

// withoutEnvironment returns a report for the record, where it may outlast its workload. Variables may be secrets.
func withoutEnvironment(r api.Report) api.Report {
	if r.Workload != nil {
		r.Workload = new(*r.Workload)
		r.Workload.Spec.Env, r.Workload.Status.Spec.Env = nil, nil
	}
	if r.Recovered != nil {
		r.Recovered = new(*r.Recovered)
		r.Recovered.Workload.Spec.Env, r.Recovered.Workload.Status.Spec.Env = nil, nil
	}
	return r
}
