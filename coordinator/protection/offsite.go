package protection

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// checkWithin is how long a host may take to try an off-site target.
const checkWithin = 20 * time.Second

// mayCopyOffsite refuses a protection whose owner is silent, or whose point hosts cannot write off-site copies.
func (pr *Protector) mayCopyOffsite(ctx context.Context, w record.Workload) error {
	if w.Protection.Offsite == nil {
		return nil
	}
	if _, err := pr.fleet.Awake(w.Owner); err != nil {
		return err
	}
	if was, err := pr.node.Workload(w.Name); err == nil && was.Protection != nil && was.Protection.Offsite != nil &&
		was.Protection.Offsite.Target == w.Protection.Offsite.Target {
		return nil // an outage of the unchanged target must not block other changes
	}
	ctx, cancel := context.WithTimeout(ctx, checkWithin)
	defer cancel()
	hosts, _ := pr.View(time.Now()).PointHosts(w)
	for _, h := range hosts {
		host, err := pr.fleet.Awake(h.Name)
		if err == nil {
			err = errs.Wrap(host.CheckOffsite(ctx, w.Name, w.Protection.Offsite.Target), "%s stores the points of %s, and cannot copy them off-site", h.Name, w.Name)
		}
		if err != nil {
			return err
		}
	}
	return nil
}

// Offsite sums up what the hosts say of a workload's off-site copy, and returns its problems. The result is nil if the
// workload has no off-site target.
func (pr *Protector) Offsite(w record.Workload, now time.Time) (*workerapi.OffsiteStatus, []reason.Reason) {
	if w.Protection == nil || w.Protection.Offsite == nil {
		return nil, nil
	}
	said, storing := pr.fleet.OffsiteReports(w.Name, w.Protection.Offsite.Target), pr.protections.sentTo(w.Name)
	all, _ := sumOffsite(w, said, storing)
	return &all, offsiteReasons(w, all, now)
}

// sumOffsite sums up the hosts' reports of a workload's off-site copy, and returns the hosts whose reports count: those
// that store its points now, and those that know the newest copy. A leader that has sent no order yet goes by the
// record.
func sumOffsite(w record.Workload, said map[string]workerapi.OffsiteStatus, storing []string) (all workerapi.OffsiteStatus, counted []string) {
	if all.Target = w.Protection.Offsite.Target; len(storing) == 0 && w.Points != nil {
		storing = w.Points.To
	}
	hosts, best := slices.Sorted(maps.Keys(said)), workerapi.Point{Epoch: w.First}
	for _, host := range hosts {
		st := said[host]
		if p := (workerapi.Point{Epoch: st.Epoch, Time: st.Newest}); p.Compare(best) > 0 {
			best, all.Newest, all.Epoch, all.NoRecoveryKey = p, st.Newest, st.Epoch, st.NoRecoveryKey
		}
	}
	for _, host := range hosts {
		st := said[host]
		if !slices.Contains(storing, host) && !st.Newest.Equal(all.Newest) {
			continue
		}
		counted = append(counted, host)
		all.Sending, all.Damage = cmp.Or(all.Sending, st.Sending), cmp.Or(all.Damage, st.Damage)
		all.KeepsVersions = all.KeepsVersions || st.KeepsVersions
		if st.Error != "" && (all.Error == "" || st.Unchecked && !all.Unchecked) {
			all.Error, all.Next, all.Unchecked = host+": "+st.Error, st.Next, st.Unchecked
		}
	}
	return all, counted
}

// Copier returns a host that answers and whose report Offsite takes for a workload's off-site copy, or "". It prefers one
// that reports a failed check or damage, which only a verification on that host can end.
func (pr *Protector) Copier(w record.Workload) string {
	if w.Protection == nil || w.Protection.Offsite == nil {
		return ""
	}
	said := pr.fleet.OffsiteReports(w.Name, w.Protection.Offsite.Target)
	all, hosts := sumOffsite(w, said, pr.protections.sentTo(w.Name))
	hosts = slices.DeleteFunc(hosts, func(host string) bool { return pr.fleet.Silent(host, time.Now()) })
	for _, fits := range []func(st workerapi.OffsiteStatus) bool{
		func(st workerapi.OffsiteStatus) bool { return st.Unchecked },
		func(st workerapi.OffsiteStatus) bool { return st.Damage != "" },
		func(st workerapi.OffsiteStatus) bool { return st.Newest.Equal(all.Newest) },
		func(workerapi.OffsiteStatus) bool { return true },
	} {
		if i := slices.IndexFunc(hosts, func(host string) bool { return fits(said[host]) }); i >= 0 {
			return hosts[i]
		}
	}
	return ""
}

// offsiteReasons returns the problems of a workload's off-site copy. An ended workload needs no new copies, but the
// existing ones must be readable.
func offsiteReasons(w record.Workload, st workerapi.OffsiteStatus, now time.Time) (all []reason.Reason) {
	every := max(w.Protection.Offsite.Every, w.Protection.Every)
	age, since := w.Name+" has no off-site point yet", w.Protection.Since
	if !st.Newest.IsZero() {
		age, since = fmt.Sprintf("the newest off-site point of %s is from %s", w.Name, st.Newest.UTC().Format(time.RFC3339)), st.Newest
	}
	if st.Newest.IsZero() && st.Damage != "" {
		age = w.Name + " has no off-site point that can be read"
	}
	switch {
	case st.Unchecked:
		all = append(all, reason.New(reason.OffsiteFailing, "%s; %s", age, st.Error).
			WithCommand("%s; then: drover points verify %s --offsite", cmp.Or(st.Next, "see that the target can be read"), w.Name))
	case w.Ended():
	case st.Error != "":
		all = append(all, reason.New(reason.OffsiteFailing, "%s; %s", age, st.Error).
			WithCommand("%s", cmp.Or(st.Next, "it is tried again by itself; drover list points "+w.Name+" shows what is there")))
	case now.Sub(since) > 2*every+pointSlack:
		if st.Sending.Total > 0 {
			age += fmt.Sprintf("; the next is %d %% there", 100*st.Sending.Done/st.Sending.Total)
		}
		late := reason.New(reason.OffsiteLate, "%s", age).WithCommand("drover list points %s shows what is there; if copies take too long, give its protection a longer interval for them", w.Name)
		late.Since = since.Add(every)
		all = append(all, late)
	}
	if st.Damage != "" {
		all = append(all, reason.New(reason.OffsiteDamaged, "an off-site point of %s is damaged: %s", w.Name, st.Damage).
			WithCommand("the next copy repairs what the service still has; this reads all of them: drover points verify %s --offsite; "+
				"the rest stays until --offsite-keep ends it or its object is deleted, and this silences the warning: drover mute offsite-damaged 24h", w.Name))
	}
	return all
}
