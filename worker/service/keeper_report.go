package service

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"drover/internal/model/reason"
	"drover/worker/records"
	"drover/worker/resources"
)

// maxProblems is how many of a host's problems may be about old keepers. A heartbeat carries only twice as many.
const maxProblems = 16

// TooOld returns the names of those workloads that cannot be dumped until they restart, because of their keepers' age.
// It changes nothing. unknown names those whose keepers do not answer.
func TooOld(ctx context.Context, here *resources.Host, all []records.Record) (names, unknown []string) {
	for _, r := range all {
		if !mayBeTooOld(r) {
			continue
		}
		tooOld, err := here.Keeper(r.Spec.Name).IsTooOld(ctx)
		switch {
		case err != nil:
			unknown = append(unknown, r.Spec.Name)
		case tooOld:
			names = append(names, r.Spec.Name)
		}
	}
	return names, unknown
}

// keeperAgeCheck returns the check for host.DriftBoard.Watch that reports the workloads of TooOld.
func (h *Host) keeperAgeCheck() func(context.Context) []reason.Reason {
	capable := map[string]bool{} // a keeper is never replaced by an older one, so these need not be asked again
	return func(ctx context.Context) []reason.Reason {
		open := slices.DeleteFunc(h.here.Store.All(), func(r records.Record) bool {
			return capable[r.Spec.Name] || !mayBeTooOld(r)
		})
		names, unknown := TooOld(ctx, h.here, open)
		for _, r := range open {
			if !slices.Contains(names, r.Spec.Name) && !slices.Contains(unknown, r.Spec.Name) {
				capable[r.Spec.Name] = true
			}
		}
		return ageProblems(names)
	}
}

// mayBeTooOld reports whether r has a tree whose keeper the worker does not replace.
func mayBeTooOld(r records.Record) bool {
	hasTree := r.Pid != 0 && !r.HasEnded() && r.State != records.Gone
	return hasTree && !r.Watched().AllowsNewKeeper()
}

// ageProblems returns a problem for each name. If there are more than maxProblems, each has several names.
func ageProblems(names []string) (problems []reason.Reason) {
	namesEach := max(1, (len(names)+maxProblems-1)/maxProblems)
	for some := range slices.Chunk(names, namesEach) {
		problem := reason.New(reason.KeeperTooOld, "%s: no live move, checkpoint or new restore point under a keeper from before 0.4.0",
			strings.Join(some, ", "))
		var restarts []string
		for _, name := range some {
			restarts = append(restarts, fmt.Sprintf("drover restart %s", name))
		}
		problems = append(problems, problem.WithCommand("%s", strings.Join(restarts, "; ")))
	}
	return problems
}
