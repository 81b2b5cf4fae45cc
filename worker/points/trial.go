package points

import (
	"context"
	"slices"
	"time"

	"drover/internal/crypto/keyring"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// The store decides when a workload's newest point needs a trial, and remembers the results. It keeps them only in memory:
// after a restart the host may have another kernel or CRIU, so it tries again.

const (
	// trialEvery is how long a passed trial holds, and retryEvery how long a failed one does for points of the same shape.
	trialEvery, retryEvery = time.Hour, time.Minute
	// restShare is how many times as long as a trial has taken the next one of the same run waits. It bounds their cost.
	restShare = 20
)

// trials is what the trials of a workload's last tried run have shown.
type trials struct {
	point  workerapi.Point // that was tried last
	last   workerapi.Trial
	proven workerapi.Shape // of all points that have passed since the last failure before them
	failed workerapi.Point // the first of the failures in a row
	again  bool            // a person has asked for another trial
}

// of returns what the trials say of a point.
func (t trials) of(p workerapi.Point) workerapi.Trial {
	out := workerapi.Trial{State: workerapi.TrialNone, Time: t.last.Time, Took: t.last.Took}
	switch {
	case p.Contents.FilesOnly != "" || p.Damage != "":
		return workerapi.Trial{}
	case !t.isOfRun(p):
	case t.last.State == workerapi.TrialFailed && p.Compare(t.failed) >= 0:
		return t.last
	case t.proven != "" && t.proven.Covers(p.Contents.Shape), p.Compare(t.point) == 0:
		out.State = workerapi.TrialPassed
	}
	return out
}

func (t trials) isOfRun(p workerapi.Point) bool {
	return t.last.State != "" && p.Epoch == t.point.Epoch && p.Started.Equal(t.point.Started)
}

// isDue reports whether the newest point is to be tried now.
func (t trials) isDue(newest workerapi.Point, now time.Time) bool {
	rest := restShare * t.last.Took
	switch state := t.of(newest).State; {
	case state == "":
		return false
	case t.again, t.last.State == "":
		return true
	case !t.isOfRun(newest): // somebody may be waiting
		rest = t.last.Took
	case state == workerapi.TrialPassed:
		rest = max(rest, trialEvery)
	case state == workerapi.TrialFailed && newest.Contents.Shape == t.point.Contents.Shape:
		rest = max(rest, retryEvery)
	}
	return now.Sub(t.last.Time) >= t.last.Took+rest || now.Before(t.last.Time) // the clock may have been set back
}

// after returns the trials with the result of another.
func (t trials) after(p workerapi.Point, result workerapi.Trial) trials {
	hadFailed := t.last.State == workerapi.TrialFailed
	if !t.isOfRun(p) || hadFailed && result.State == workerapi.TrialPassed {
		t, hadFailed = trials{}, false
	}
	t.point, t.last, t.again = p, result, false
	if result.State == workerapi.TrialPassed {
		t.proven = t.proven.With(p.Contents.Shape).With(anyShape)
	} else if !hadFailed {
		t.failed = p
	}
	return t
}

// anyShape keeps trials.proven from being empty after the trial of a point whose source has not told its shape.
var anyShape = workerapi.ShapeOf([]string{""})

// trialLocked returns the Trial for a summary of the points.
func (k *kept) trialLocked(newest workerapi.Point) workerapi.Trial {
	now := time.Now().UTC()
	t := k.trials.of(newest)
	if t.State != workerapi.TrialNone {
		k.untriedSince = time.Time{}
	} else if k.untriedSince.IsZero() {
		k.untriedSince = now
	}
	t.Since, t.Due = k.untriedSince, k.trials.isDue(newest, now)
	return t
}

// WithTrials returns a workload's points, as Points lists them, with their Trial.
func (s *Store) WithTrials(name string, all []workerapi.Point) []workerapi.Point {
	s.mu.Lock()
	defer s.mu.Unlock()
	if k := s.all[name]; k != nil {
		for i, p := range all {
			all[i].Trial = k.trials.of(p).State
		}
	}
	return all
}

// TryAgain makes the trial of a workload's newest point due now.
func (s *Store) TryAgain(name string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if k := s.all[name]; k != nil {
		k.trials.again = true
	}
}

// Try calls try with the directory of a workload's newest point, and notes its report unless it returns an error. Whoever
// else needs the directory for a newer point cancels the trial, which then fails with errs.Conflict.
func (s *Store) Try(
	ctx context.Context, name string, secret keyring.Secret, try func(ctx context.Context, dir string) (workerapi.DrillReport, error),
) (report workerapi.DrillReport, _ error) {
	all := s.Points(name)
	if len(all) == 0 {
		return report, errs.New(errs.NotFound, "this host keeps no restore point of %s", name)
	}
	p := all[max(0, slices.IndexFunc(all, func(p workerapi.Point) bool { return !p.Apart }))]
	at, release, err := s.Use(p.Dir, secret)
	if err != nil {
		return report, err
	}
	k := s.of(name)
	own, cancel := context.WithCancel(ctx)
	ended := make(chan struct{})
	defer close(ended)
	defer release()
	defer cancel()
	s.mu.Lock()
	k.endTrial = func() {
		cancel()
		<-ended
	}
	if i := slices.IndexFunc([]string{k.sides[0].dir, k.sides[1].dir}, func(dir string) bool { return dir == at }); i >= 0 && k.sides[i].point != nil {
		p = *k.sides[i].point // a newer one may have arrived
	}
	s.mu.Unlock()
	report, err = try(own, at)
	if own.Err() != nil && ctx.Err() == nil {
		return report, errs.New(errs.Conflict, "the trial of %s has given way to another use of its points", name)
	}
	if err != nil {
		return report, err
	}
	result := workerapi.Trial{State: workerapi.TrialPassed, Time: report.Began, Took: time.Since(report.Began), Error: report.Error, Next: report.Next}
	if report.Error != "" {
		result.State = workerapi.TrialFailed
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	k.trials, k.untriedSince = k.trials.after(p, result), time.Time{}
	return report, nil
}
