package cgroup

import (
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"drover/engine/calls"
	"drover/internal/errs"
)

// Throttle reduces a group's CPU time, through cpu.max if the controller is available and otherwise by freezer pulses.
// Nobody else may freeze or thaw the group until End returns, because each pulse ends in a thaw that would release a
// held tree. It is not safe for concurrent use.
type Throttle struct {
	group   Group
	before  string // the original cpu.max; "" if pulses are used
	used    usage  // when the throttle was made
	cores   float64
	pulses  *pulses
	resumer *calls.Resumer // thaws after each pulse
}

const (
	// quotaPeriod is cpu.max's period, and leastQuota the least quota that kernels take in it, in microseconds.
	quotaPeriod = 100_000
	leastQuota  = 1_000
)

// NewThrottle returns an inactive throttle and starts measuring the group's CPU use, which Set takes as its base.
// Its pulses interrupt system calls as SIGSTOP does.
func NewThrottle(g Group) (*Throttle, error) { return NewResumingThrottle(g, nil) }

// NewResumingThrottle is like NewThrottle, but lets system calls go on after each pulse.
func NewResumingThrottle(g Group, r *calls.Resumer) (*Throttle, error) {
	t := &Throttle{group: g, resumer: r}
	g.offerCPU()
	max, err := os.ReadFile(filepath.Join(string(g), "cpu.max"))
	switch {
	case errors.Is(err, os.ErrNotExist):
		return t, nil
	case err != nil:
		return nil, errs.New(errs.Failed, "read the limit of cgroup %s: %w", g, err)
	}
	t.before = strings.TrimSpace(string(max))
	t.used, err = g.usage()
	return t, err
}

// offerCPU enables the cpu controller in the parent group, normally drover's own, if it is available. From then on each
// tree there gets an equal CPU weight. If it fails, pulses are used.
func (g Group) offerCPU() {
	above := Group(filepath.Dir(string(g)))
	if b, err := os.ReadFile(filepath.Join(string(above), "cgroup.controllers")); err == nil && slices.Contains(strings.Fields(string(b)), "cpu") {
		_ = above.write("cgroup.subtree_control", "+cpu")
	}
}

// Before returns the value to pass to Unthrottle if this process dies before End.
func (t *Throttle) Before() string { return t.before }

// How names the mechanism, for messages.
func (t *Throttle) How() string {
	if t.before != "" {
		return "cpu.max"
	}
	return "freezer pulses"
}

// Set reduces the group's CPU time by percent, 0 to 99.
func (t *Throttle) Set(percent int) error {
	if t.before == "" {
		if t.pulses == nil {
			t.pulses = startPulses(t.group, t.resumer)
		}
		t.pulses.percent.Store(int64(percent))
		return nil
	}
	if t.cores == 0 { // base it on actual use: a share of all CPUs would not slow a tree that uses one
		now, err := t.group.usage()
		if err != nil {
			return err
		}
		t.cores = now.since(t.used)
	}
	quota := max(leastQuota, int64(t.cores*quotaPeriod*float64(100-percent)/100))
	err := t.group.write("cpu.max", fmt.Sprintf("%d %d", quota, quotaPeriod))
	return errs.WrapAs(errs.Failed, err, "limit cgroup %s", t.group)
}

// End removes the throttle and waits until the group runs. Idempotent.
func (t *Throttle) End(ctx context.Context) error {
	if t.pulses != nil {
		t.pulses.end()
		if err := t.group.Thaw(ctx); err != nil {
			return err
		}
		t.pulses = nil
	}
	return t.group.Unthrottle(t.before)
}

// Unthrottle restores cpu.max from Throttle.Before, after the throttling process has died. It does not thaw. A missing
// group is not an error.
func (g Group) Unthrottle(before string) error {
	if before == "" {
		return nil
	}
	if err := g.write("cpu.max", before); gone(err) != nil {
		return errs.New(errs.Failed, "lift the limit of cgroup %s: %w", g, err).WithNext("echo %s > %s/cpu.max", before, g)
	}
	return nil
}

// usage is a group's total CPU time at one moment.
type usage struct {
	at   time.Time
	used time.Duration
}

func (g Group) usage() (usage, error) {
	b, err := os.ReadFile(filepath.Join(string(g), "cpu.stat"))
	if err != nil {
		return usage{}, errs.New(errs.Failed, "read what cgroup %s has used: %w", g, err)
	}
	n, err := strconv.ParseInt(eventIn(string(b), "usage_usec"), 10, 64)
	if err != nil {
		return usage{}, errs.New(errs.Failed, "read what cgroup %s has used: cpu.stat has no usage_usec", g)
	}
	return usage{time.Now(), time.Duration(n) * time.Microsecond}, nil
}

// since returns the average number of CPUs used since earlier.
func (u usage) since(earlier usage) float64 {
	return (u.used - earlier.used).Seconds() / max(u.at.Sub(earlier.at), time.Millisecond).Seconds()
}
