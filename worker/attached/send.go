package attached

import (
	"bufio"
	"context"
	"encoding/json"
	"io"
	"slices"
	"strings"
	"time"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/wait"
	"drover/worker/jobs"
	"drover/worker/records"
)

const (
	// maxBundle is the size in bytes of the largest bundle, as JSON.
	maxBundle = 12 << 20
	// jobsEndWithin is how long a move waits for the jobs that are running.
	jobsEndWithin = 30 * time.Minute
	pollJobs      = 200 * time.Millisecond
)

// reply answers a bundle.
type reply struct {
	Error string `json:"error,omitempty"`
	Next  string `json:"next,omitempty"`
}

// Send gives a workload's bundle to Receive at the other end of conn, and returns when that has installed it.
func (c *Controller) Send(ctx context.Context, name string, id migration.ID, conn io.ReadWriter) (*SentBundle, error) {
	var sent *SentBundle
	err := c.change(name, func(s *state) error {
		r := c.here.Store.Get(name)
		v, err := c.refreshLocked(ctx, s, r)
		if err == nil {
			sent = &SentBundle{c: c, spec: r.Spec, host: c.files(r.Spec.Volumes...), bundle: c.bundle(s, v)}
			sent.noteLocked(s)
			s.sentBy, s.HandedBack = id, false
			err = c.addAccounts(ctx, &sent.bundle, r)
		}
		return err
	})
	if err != nil {
		return nil, err
	}
	return sent, deliver(sent.bundle, conn)
}

// deliver writes a bundle, and waits for the reply.
func deliver(b Bundle, conn io.ReadWriter) error {
	err := json.NewEncoder(conn).Encode(b)
	var answer reply
	if err == nil {
		err = json.NewDecoder(io.LimitReader(conn, maxBundle)).Decode(&answer)
	}
	if answer.Error != "" {
		return errs.New(errs.Failed, "%s", answer.Error).WithNext("%s", answer.Next)
	}
	return err
}

// Receive installs the bundle of a workload for which a migration has a reservation here.
func (c *Controller) Receive(ctx context.Context, name string, id migration.ID, conn io.ReadWriter) error {
	text, err := bufio.NewReader(io.LimitReader(conn, maxBundle)).ReadBytes('\n')
	if err != nil {
		return err
	}
	var answer reply
	if err = c.receive(ctx, name, id, text); err != nil {
		answer = reply{err.Error(), errs.NextOf(err)}
	}
	return json.NewEncoder(conn).Encode(answer)
}

func (c *Controller) receive(ctx context.Context, name string, id migration.ID, text []byte) error {
	b, err := parseBundle(text)
	if err != nil {
		return err
	}
	return c.change(name, func(s *state) error {
		r := c.here.Store.Get(name)
		if r.State != records.Reserved || r.Migration != id {
			return errs.New(errs.Conflict, "migration %s has no place for service %s here any more", id, name)
		}
		if err := c.concludeLocked(ctx, s, r); err != nil {
			return err
		}
		return c.installLocked(ctx, s, r, b)
	})
}

// PauseJobs switches a workload's jobs off until a migration ends, and waits for those that are running. It calls waits
// with a note if there are any.
func (c *Controller) PauseJobs(ctx context.Context, name string, id migration.ID, waits func(note string)) error {
	var all []jobs.Job
	for paused := false; ; {
		err := c.change(name, func(s *state) error {
			now := time.Now()
			if all, paused = slices.Clone(s.Jobs), jobs.CanSwitch(s.Jobs, now); !paused {
				return nil
			}
			for i, j := range s.Jobs {
				if !j.Off { // else an earlier move's pause goes on
					s.Jobs[i].Paused = now.UTC()
				}
			}
			s.PausedBy = id
			return c.switchOffLocked(ctx, s, c.here.Store.Get(s.name))
		})
		if err != nil {
			return errs.Wrap(err, "switch off the jobs of service %s", name)
		}
		if paused {
			return awaitJobs(ctx, all, jobsEndWithin, waits)
		}
		if !wait.Sleep(ctx, pollJobs) {
			return ctx.Err()
		}
	}
}

// InJob returns a predicate for the processes of a workload's jobs that are running now. A move waits for their end.
func (c *Controller) InJob(ctx context.Context, name string) (func(pid int) bool, error) {
	var all []jobs.Job
	c.mu.Lock()
	if s := c.all[name]; s != nil {
		all = slices.Clone(s.Jobs)
	}
	c.mu.Unlock()
	running, err := jobs.Running(ctx, all)
	return running.Has, errs.Wrap(err, "look for running jobs of service %s", name)
}

// AwaitJobs waits briefly until no workload's job is running. It reports false if this host has no such jobs, or one
// goes on.
func (c *Controller) AwaitJobs(ctx context.Context) bool {
	const briefly = 10 * time.Second
	var all []jobs.Job
	c.mu.Lock()
	for name, s := range c.all {
		if c.here.Store.Get(name).Listed() {
			all = append(all, s.Jobs...)
		}
	}
	c.mu.Unlock()
	return len(all) > 0 && awaitJobs(ctx, all, briefly, func(string) {}) == nil
}

func awaitJobs(ctx context.Context, all []jobs.Job, limit time.Duration, waits func(note string)) error {
	for began, said := time.Now(), ""; ; {
		running, err := jobs.Running(ctx, all)
		if err != nil || len(running.Jobs) == 0 {
			return err
		}
		names := strings.Join(jobs.Names(running.Jobs), ", ")
		if names != said {
			waits("waiting for the end of a job: " + names)
		}
		if said = names; time.Since(began) > limit {
			return errs.New(errs.Timeout, "a job has not ended within %s: %s", limit, names).WithNext("repeat the move when it has")
		}
		if !wait.Sleep(ctx, pollJobs) {
			return ctx.Err()
		}
	}
}
