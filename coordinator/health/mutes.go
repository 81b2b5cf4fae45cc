package health

import (
	"context"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/wait"
)

const (
	checkMutesEvery = 2 * time.Second
	// FixedAfter is how long a muted problem must be gone before its return counts as a new one. A new leader learns of
	// every problem well within this time.
	FixedAfter = 5 * time.Minute
)

func (hl *Health) mutes() (all map[string]record.Mute) {
	hl.node.Read(func(s *record.State) { all = s.Mutes })
	return all
}

// problems returns all problems, muted ones too.
func (hl *Health) problems() ([]api.Problem, error) {
	cluster, fleet, err := hl.survey()
	if err != nil {
		return nil, err
	}
	return append(clusterProblems(cluster, fleet.Time), fleet.Problems...), nil
}

// Mute mutes the current problems that have the request's reason code, or ends the mute of that code.
func (hl *Health) Mute(ctx context.Context, req api.MuteRequest) (api.Health, error) {
	err := req.Check()
	if err != nil {
		return api.Health{}, err
	}
	if req.For > 0 {
		err = hl.setMute(ctx, req)
	} else if old, ok := hl.mutes()[req.Code]; ok {
		err = hl.node.Record(ctx, record.MuteEnd{Code: req.Code, Index: old.Index})
	} else if !slices.ContainsFunc(reason.Codes, func(k struct{ Code, Meaning string }) bool { return k.Code == req.Code }) {
		err = errs.New(errs.Invalid, "%.100q is not a reason code", req.Code).WithNext("drover health lists the mutes")
	}
	if err != nil {
		return api.Health{}, err
	}
	return hl.Health(ctx)
}

func (hl *Health) setMute(ctx context.Context, req api.MuteRequest) error {
	hl.status.Invalidate()
	all, err := hl.problems()
	if err != nil {
		return err
	}
	extent := Extent(all, req.Code)
	if len(extent) == 0 {
		return errs.New(errs.NotFound, "no problem has the code %.100q now, so there is nothing to mute", req.Code).
			WithNext("drover health lists the problems")
	}
	return hl.node.Record(ctx, record.MuteSet{Code: req.Code, For: req.For, Extent: extent})
}

// Run ends mutes that have expired or whose problems have become worse, until ctx is done. It also removes from each
// mute the subjects whose problem is fixed.
func (hl *Health) Run(ctx context.Context) {
	var seen map[uint64]map[string]time.Time // when each subject last had its problem, by the mute's index
	for ; ctx.Err() == nil; wait.Sleep(ctx, checkMutesEvery) {
		mutes := hl.mutes()
		if len(mutes) == 0 {
			continue
		}
		all, err := hl.problems()
		if err != nil {
			return
		}
		before, now := seen, time.Now()
		seen = map[uint64]map[string]time.Time{}
		for code, m := range mutes {
			end, extent := record.MuteEnd{Code: code, Index: m.Index}, Extent(all, code)
			if m.Holds(extent, now) {
				if end.Subjects, seen[m.Index] = fixedSubjects(m, extent, before[m.Index], now); len(end.Subjects) == 0 {
					continue
				}
			}
			if _, err := hl.node.Propose(ctx, hl.node.Self(), end); err != nil {
				hl.node.Log.Info("a mute was not ended", "code", code, "error", err)
			}
		}
	}
}

// fixedSubjects returns the subjects of a mute whose problem is gone for good, and when each subject last had it.
func fixedSubjects(
	m record.Mute, extent map[string]int, before map[string]time.Time, now time.Time,
) (fixed []string, seen map[string]time.Time) {
	seen = map[string]time.Time{}
	for subject := range m.Extent {
		last, known := before[subject]
		if !known || extent[subject] > 0 {
			last = now
		}
		if seen[subject] = last; now.Sub(last) >= FixedAfter {
			fixed = append(fixed, subject)
		}
	}
	return fixed, seen
}
