package recovery

import (
	"cmp"
	"context"
	"encoding/json"
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/internal/protocol"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

// A rehearsal starts a set's units afresh on a throw-away copy of a host. A drill ends with one on the point's files, and the
// doctor makes one on the files that the set has now.

// startDecision is the decision by which an operator does without the rehearsals of a workload.
func startDecision(name string) string { return "unrehearsed:" + name }

// whyUnrehearsed says why a workload's next start is not rehearsed, or returns "" if only its host can tell.
func (ds *Drills) whyUnrehearsed(w record.Workload) string {
	switch {
	case w.Spec.IsContainer():
		return "it is a container, whose manager does not run in the copy"
	case w.Spec.Kind != workload.Adopt:
		return "drover starts it itself, without a unit"
	case slices.Contains(w.Spec.Accepted, startDecision(w.Name)):
		return "that was accepted"
	case ds.node.Level() <= protocol.Previous:
		return "not all hosts and coordinators are upgraded"
	}
	return ""
}

// startAdvice is what to do about a workload that has not come up in a rehearsal.
func startAdvice(w record.Workload) string {
	return "mend that on " + w.Owner + " before it restarts; if it cannot start without the network or a device, " +
		w.Spec.UpdateWith("--accept "+startDecision(w.Name))
}

// rehearse has a host start the workloads in their order, and returns a result for each. filesOf says where that host has a
// workload's files.
func (ds *Drills) rehearse(
	ctx context.Context, all []record.Workload, host string, filesOf func(i int) (workerapi.MemberRehearsal, error),
) ([]workerapi.Rehearsal, error) {
	results := make([]workerapi.Rehearsal, len(all))
	var order []int
	for i, w := range all {
		if results[i].Skipped = ds.whyUnrehearsed(w); results[i].Skipped == "" {
			order = append(order, i)
		}
	}
	if len(order) == 0 {
		return results, nil
	}
	slices.SortStableFunc(order, func(a, b int) int { return cmp.Compare(all[a].Rank, all[b].Rank) })
	var req workerapi.RehearsalRequest
	for _, i := range order {
		m, err := filesOf(i)
		if err != nil {
			return nil, err
		}
		req.Members = append(req.Members, m)
	}
	worker, err := ds.fleet.Awake(host)
	if err != nil {
		return nil, err
	}
	started, err := worker.Rehearse(ctx, req)
	if err == nil && len(started) != len(order) {
		err = errs.New(errs.Failed, "host %s has answered for %d of %d members", host, len(started), len(order))
	}
	if err != nil {
		return nil, errs.Wrap(err, "rehearse the next start on %s", host)
	}
	for at, i := range order {
		results[i] = started[at]
	}
	return results, nil
}

// rehearseSet adds the next start to the reports of a set's drill, unless that has failed.
func (d *drill) rehearseSet(ctx context.Context, set []drillMember, host string, reports []workerapi.DrillReport) error {
	if slices.ContainsFunc(reports, func(r workerapi.DrillReport) bool { return r.Error != "" }) || d.node.Level() <= protocol.Previous {
		return nil
	}
	var all []record.Workload
	for _, m := range set {
		all = append(all, m.Workload)
	}
	filesOf := func(i int) (workerapi.MemberRehearsal, error) {
		found, err := d.requestsFor(ctx, set[i:i+1], host)
		if err != nil {
			return workerapi.MemberRehearsal{}, err
		}
		return workerapi.MemberRehearsal{Name: found[0].Name, Dir: found[0].Dir, Key: found[0].Key, Within: found[0].Within}, nil
	}
	results, err := d.rehearse(ctx, all, host, filesOf)
	for tries := 1; errs.KindOf(err) == errs.Conflict && tries < pointTries && wait.Sleep(ctx, capacityPoll); tries++ { // a newer point has come
		results, err = d.rehearse(ctx, all, host, filesOf)
	}
	for i, r := range results {
		if reports[i].Start = &r; r.Error != "" {
			reports[i].Error = "it can be restored, but would not come up at its next start: " + r.Unit + ": " + r.Error
			reports[i].Next = startAdvice(all[i])
		}
	}
	return err
}

// Rehearse implements api.Calls.
func (ds *Drills) Rehearse(ctx context.Context, req api.RehearseRequest) ([]workerapi.Finding, error) {
	all, err := ds.toRehearse(req)
	if err != nil {
		return nil, err
	}
	ctx, cancel := context.WithCancel(ctx) // this closes the streams
	defer cancel()
	defer context.AfterFunc(ds.fleet.Lead, cancel)()
	results, err := ds.rehearse(ctx, all, req.To, func(i int) (workerapi.MemberRehearsal, error) {
		dir, err := ds.stage(ctx, all[i], req.To)
		return workerapi.MemberRehearsal{Name: all[i].Name, Dir: dir}, errs.Wrap(err, "copy the files of %s to %s", all[i].Name, req.To)
	})
	findings := []workerapi.Finding{}
	for i, r := range results {
		f := workerapi.Finding{Check: workerapi.CheckStart, Host: req.To, Verdict: workerapi.Go, Detail: all[i].Name + ": " + api.StartText(r)}
		if r.Said != "" && node.MayReadLogs(ctx, ds.node) {
			f.Detail += "; its log ends: " + strings.ReplaceAll(node.Short(r.Said), "\n", " ")
		}
		switch {
		case r.Error != "":
			f.Verdict, f.Mend = workerapi.NoGo, startAdvice(all[i])
		case r.Skipped != "":
			f.Grade = workerapi.Warning
		}
		findings = append(findings, f)
	}
	return findings, err
}

// toRehearse returns the workloads that a request is about.
func (ds *Drills) toRehearse(req api.RehearseRequest) (all []record.Workload, _ error) {
	if _, err := ds.node.Host(req.To); err != nil {
		return nil, err
	}
	for _, name := range req.Workloads {
		w, err := ds.node.Workload(name)
		if err != nil {
			return nil, err
		}
		set := []record.Workload{w}
		if !req.Alone {
			ds.node.Read(func(s *record.State) { set = append(set, s.SetOf(w)...) })
		}
		for _, m := range set {
			isListed := slices.ContainsFunc(all, func(o record.Workload) bool { return o.Name == m.Name })
			if !isListed && (m.Name == name || m.Owner == w.Owner && !m.Ended()) {
				all = append(all, m)
			}
		}
	}
	return all, nil
}

// stage passes a workload's present files to a host, and returns their directory there. The host keeps it until ctx is done.
func (ds *Drills) stage(ctx context.Context, w record.Workload, host string) (dir string, _ error) {
	source, err := ds.fleet.Awake(w.Owner)
	if err != nil {
		return "", err
	}
	target, err := ds.fleet.Awake(host)
	if err != nil {
		return "", err
	}
	stream, err := target.StageFiles(ctx)
	if err != nil {
		return "", err
	}
	context.AfterFunc(ctx, func() { stream.Close() })
	err = source.SendFiles(ctx, w.Name, func(piece []byte) error {
		_, err := stream.Write(piece)
		return err
	})
	if err != nil {
		return "", err
	}
	var answer workerapi.Staged
	if err := json.NewDecoder(stream).Decode(&answer); err != nil {
		return "", errs.New(errs.Unavailable, "host %s has not answered: %w", host, err)
	}
	if answer.Error != "" {
		return "", errs.New(errs.Failed, "%s", answer.Error)
	}
	return answer.Dir, nil
}
