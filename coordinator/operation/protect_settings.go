package operation

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// This file completes the settings that a person has given by those that a workload has. Settings go by their flags.

func (p *protecting) isGiven(setting string) bool { return slices.Contains(p.asked.Given, setting) }

// complete returns the whole protection for a workload. It refuses if that would delete points unasked.
func (p *protecting) complete(ctx context.Context, name string, settings api.Protection, isGiven func(string) bool) (api.Protection, error) {
	w, err := p.calls.Workload(ctx, name)
	if err != nil {
		return settings, err
	}
	if !p.asked.Reset {
		if err := p.keepOthers(ctx, w, &settings, isGiven); err != nil {
			return settings, err
		}
	}
	settings.Offsite, err = changeOffsite(settings.Offsite, p.asked.Offsite, p.isGiven)
	if err != nil || w.Protection == nil {
		return settings, err
	}
	if p.asked.Reset || p.isGiven("keep") {
		if err := p.mindHistory(ctx, w, settings); err != nil {
			return settings, err
		}
	}
	note, err := offsiteLoss(name, w.Protection.Offsite, settings.Offsite, func(setting string) bool { return p.asked.Force || p.isGiven(setting) })
	if note != "" {
		p.note("%s", note)
	}
	return settings, err
}

// keepOthers fills the settings that are not given from the workload's protection, and from those of the workloads that
// join it.
func (p *protecting) keepOthers(ctx context.Context, w api.Workload, settings *api.Protection, isGiven func(string) bool) error {
	old := w.Protection
	for _, name := range slices.Clone(settings.With) {
		member, err := p.calls.Workload(ctx, name)
		if err != nil {
			return err
		}
		if theirs := member.Protection; theirs != nil && !slices.Contains(theirs.With, w.Name) {
			old = merged(old, *theirs)
			settings.With = union(settings.With, theirs.With)
		}
	}
	if old != nil {
		inherit(settings, old, isGiven)
	}
	return nil
}

// inherit copies from old the settings that are not given.
func inherit(p, old *api.Protection, isGiven func(string) bool) {
	for setting, keep := range map[string]func(){
		"every":       func() { p.Every = old.Every },
		"keep":        func() { p.Keep = old.Keep },
		"to":          func() { p.To = old.To },
		"copies":      func() { p.Copies = old.Copies },
		"with":        func() { p.With = old.With },
		"hold-output": func() { p.HoldOutput = old.HoldOutput },
		"within":      func() { p.Within = old.Within },
	} {
		if !isGiven(setting) {
			keep()
		}
	}
	p.Offsite = old.Offsite
	if !isGiven("auto") || p.Lease > 0 && !isGiven("lease") {
		p.Lease = cmp.Or(old.Lease, p.Lease)
	}
	if !isGiven("or-files-only") {
		p.OrFilesOnly = old.OrFilesOnly && p.Lease > 0
	}
	if len(p.Probes) == 0 {
		p.Probes = old.Probes
	}
}

// merged returns own, which may be nil, with whatever more another workload's protection gives. Probes are not shared.
func merged(own *api.Protection, other api.Protection) *api.Protection {
	if own == nil {
		other.Probing = api.Probing{}
		other.HoldOutput = false
		return &other
	}
	p := *own
	p.Every = min(p.Every, other.Every)
	p.Copies = max(p.Copies, other.Copies)
	p.Lease = cmp.Or(p.Lease, other.Lease)
	p.Offsite = cmp.Or(p.Offsite, other.Offsite)
	if other.Offsite != nil && p.Offsite.Target == other.Offsite.Target {
		both := *p.Offsite
		both.Every = min(both.Every, other.Offsite.Every)
		if !both.Keep.Covers(other.Offsite.Keep) {
			both.Keep = union(both.Keep, other.Offsite.Keep)
		}
		p.Offsite = &both
	}
	if !p.Keep.Covers(other.Keep) {
		p.Keep = union(p.Keep, other.Keep)
	}
	if len(p.To) == 0 {
		p.To = other.To
	}
	return &p
}

// union returns a, followed by what only b has.
func union[S ~[]E, E comparable](a, b S) S {
	return append(slices.Clip(a), slices.DeleteFunc(slices.Clone(b), func(e E) bool { return slices.Contains(a, e) })...)
}

// changeOffsite returns what the given settings of asked make of the present ones. Both old and the result may be nil.
func changeOffsite(old *workerapi.Offsite, asked workerapi.Offsite, isGiven func(string) bool) (now *workerapi.Offsite, err error) {
	if old != nil {
		if !isGiven("offsite") {
			asked.Target = old.Target
		}
		if !isGiven("offsite-every") {
			asked.Every = old.Every
		}
		if !isGiven("offsite-keep") {
			asked.Keep = old.Keep
		}
	}
	switch {
	case asked.Target != "" && asked.Target != api.NoOffsite:
		now = &asked
	case isGiven("offsite-every") || isGiven("offsite-keep"):
		err = errs.New(errs.Invalid, "--offsite-every and --offsite-keep need a target").WithNext("add --offsite s3://BUCKET/PREFIX")
	}
	return now, err
}

// mindHistory says how many restore points a new protection will delete. It refuses if nobody has asked for that.
func (p *protecting) mindHistory(ctx context.Context, w api.Workload, settings api.Protection) error {
	if settings.Keep.Covers(w.Protection.Keep) {
		return nil
	}
	list, err := p.calls.Points(ctx, w.Name)
	if err != nil {
		return err
	}
	var times []time.Time
	for _, point := range list.Points { // the newest first
		times = append(times, point.Time)
	}
	times = slices.CompactFunc(times, time.Time.Equal)
	switch gone := len(times) - len(settings.Keep.Keeps(times, time.Now())); {
	case gone == 0:
	case p.asked.Force || p.isGiven("keep"):
		p.note("the new --keep deletes %d of the %d restore points of %s", gone, len(times), w.Name)
	default:
		return errs.New(errs.Conflict, "--reset would delete %d older restore points of %s", gone, w.Name).
			WithNext("add --keep %s to keep them, or --force", w.Protection.Keep)
	}
	return nil
}

// offsiteLoss describes what a change of the off-site settings loses. It refuses what nobody has asked for.
func offsiteLoss(name string, was, now *workerapi.Offsite, asked func(flag string) bool) (note string, err error) {
	switch {
	case was == nil:
	case now == nil && !asked("offsite"):
		err = errs.New(errs.Conflict, "--reset would end the copying of %s to %s", name, was.Target).
			WithNext("add --offsite %s to go on, or --offsite none", was.Target)
	case now == nil || now.Target != was.Target:
		note = fmt.Sprintf("%s is no longer copied to %s; the points there stay", name, was.Target)
	case now.Keep.Covers(was.Keep):
	case asked("offsite-keep"):
		note = fmt.Sprintf("the next copy deletes the off-site points of %s that only %s has kept", name, was.Keep)
	default:
		err = errs.New(errs.Conflict, "--reset would delete the off-site points of %s that only %s keeps", name, was.Keep).
			WithNext("add --offsite-keep %s to keep them, or --force", was.Keep)
	}
	return note, err
}
