package services

import (
	"context"
	"maps"
	"slices"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/protocol"
	"drover/internal/wait"
	workerapi "drover/worker/api"
)

const (
	// retryAfter is how long a host that could not get all waits, unless an owner changes again.
	retryAfter = time.Hour
	// followWithin limits one host's turn. An apt that has begun runs to its end.
	followWithin = 30 * time.Minute
)

// attempt is the last time that a host has followed its owners, with their sums.
type attempt struct {
	sums    map[string]string
	retryAt time.Time
}

// KeepInStep has the hosts that store restore points install what the workloads' owners install, until ctx is done. It
// touches only hosts that an operator has prepared for those workloads or owners.
func (p *Preparer) KeepInStep(ctx context.Context) {
	attempts := map[string]attempt{}
	for rest := askEvery; wait.Sleep(ctx, rest); {
		if p.node.Level() <= protocol.Previous {
			continue
		}
		round := &round{Preparer: p, answers: map[string]workerapi.Prepared{}}
		stored := p.protectedByPointHost()
		for _, host := range slices.Sorted(maps.Keys(stored)) {
			followed, sums := round.behind(ctx, host, stored[host])
			last := attempts[host]
			if len(followed) == 0 || maps.Equal(last.sums, sums) && time.Now().Before(last.retryAt) {
				continue
			}
			attempts[host] = attempt{sums, time.Now().Add(retryAfter)}
			if err := p.follow(ctx, host, followed); err != nil {
				attempts[host] = attempt{sums, time.Now().Add(longestRest)}
				p.node.Log.Warn("a host that stores restore points cannot follow the packages of their owner", "host", host, "error", err)
			}
		}
		rest = min(max(askEvery, restFactor*round.cost), longestRest)
	}
}

// protectedByPointHost returns the protected workloads by the hosts that store their points. It leaves out cordoned hosts,
// on which a maintenance may be running apt.
func (p *Preparer) protectedByPointHost() map[string][]record.Workload {
	all := map[string][]record.Workload{}
	for _, h := range p.node.Hosts() {
		if h.Cordoned {
			continue
		}
		for _, kept := range p.fleet.Report(h.Name).Facts.Points {
			w, err := p.node.Workload(kept.Workload)
			isListed := slices.ContainsFunc(all[h.Name], func(other record.Workload) bool { return other.Name == w.Name })
			if err == nil && w.Protection != nil && w.Owner != h.Name && w.Migration == "" && !isListed {
				all[h.Name] = append(all[h.Name], w)
			}
		}
	}
	return all
}

// round asks each host at most once.
type round struct {
	*Preparer
	answers map[string]workerapi.Prepared
	cost    time.Duration
}

// prepared returns nothing for a host that does not answer.
func (r *round) prepared(ctx context.Context, host string) workerapi.Prepared {
	answer, isAsked := r.answers[host]
	if w, err := r.fleet.Awake(host); !isAsked && err == nil {
		ctx, cancel := context.WithTimeout(ctx, askWithin)
		defer cancel()
		began := time.Now()
		if answer, err = w.Prepared(ctx); err == nil {
			r.cost += time.Since(began) / hostsAtOnce
		}
		r.answers[host] = answer
	}
	return answer
}

// behind returns the workloads for which a host was prepared, and the sums of their owners. It returns none if the host is in
// step with all. They are prepared together, so that two owners cannot take turns at renumbering an account.
func (r *round) behind(ctx context.Context, host string, stored []record.Workload) (followed []record.Workload, sums map[string]string) {
	here, isBehind := r.prepared(ctx, host), false
	sums = map[string]string{}
	for _, w := range stored {
		has, knowsOwner := here.Hosts[w.Owner]
		if !knowsOwner && !slices.Contains(here.Workloads, w.Name) {
			continue
		}
		if sum := r.prepared(ctx, w.Owner).Sum; sum != "" {
			followed, sums[w.Owner] = append(followed, w), sum
			isBehind = isBehind || sum != has
		}
	}
	if !isBehind {
		return nil, nil
	}
	return followed, sums
}

// follow gives a host the packages and accounts of the workloads' owners. The points have their files. What it cannot get,
// the doctor finds when it checks the host again.
func (p *Preparer) follow(ctx context.Context, host string, followed []record.Workload) (err error) {
	ctx, cancel := context.WithTimeout(ctx, followWithin)
	defer cancel()
	j := &job{Preparer: p, send: func(api.Preparation) error { return nil }, state: api.Preparation{Host: host}}
	if j.target, err = p.fleet.Awake(host); err != nil {
		return err
	}
	if err := j.askOwners(ctx, followed); err != nil {
		return err
	}
	if err := j.askHosts(ctx); err != nil {
		return err
	}
	p.node.Log.Info("a host that stores restore points follows the packages of their owner", "host", host, "workloads", j.state.Workloads)
	return j.order(ctx, workerapi.PrepareOrder{Install: true, Unattended: true})
}
