package main

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

// siteLeader is a leader that reports some results of a site's recovery, and then does something else.
type siteLeader struct {
	api.Coordinator
	says      []api.SiteResult
	then      func(context.Context) error
	stopFails error
	stopped   bool
}

func (*siteLeader) Cluster(context.Context) (api.ClusterStatus, error) {
	return api.ClusterStatus{Leader: "ceres"}, nil
}

func (*siteLeader) Workloads(context.Context) ([]api.Workload, error) {
	lost := workload.Status{State: workload.Silent}
	return []api.Workload{{Name: "db", Owner: "alpha", Status: lost}, {Name: "web", Owner: "alpha", Status: lost}}, nil
}

func (l *siteLeader) RecoverSite(ctx context.Context, _ api.SiteRequest, f func(api.SiteResult) error) error {
	for _, r := range l.says {
		if err := f(r); err != nil {
			return err
		}
	}
	return l.then(ctx)
}

func (l *siteLeader) StopSite(context.Context, api.SiteRequest) error {
	l.stopped = true
	return l.stopFails
}

// followSite recovers db and then web through two leaders, and returns the output with single spaces.
func followSite(ctx context.Context, first, next *siteLeader) (string, error) {
	var out bytes.Buffer
	a := &app{Printer: &render.TextPrinter{Out: &out, Err: &out}}
	stages := []api.Group{{Name: "1", Workloads: []api.GroupMember{{Workload: "db"}}}, {Name: "2", Workloads: []api.GroupMember{{Workload: "web"}}}}
	err := a.recoverSite(ctx, clusterOf(first, next), stages, offHosts{}, api.RecoverOptions{})
	return strings.Join(strings.Fields(out.String()), " "), err
}

var dbWorks = api.SiteResult{Group: "1", Workload: "db", State: api.SiteWorks, Host: "beta"}

func TestTheRecoveryOfASiteIsContinuedOnANewLeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		found := dbWorks
		found.Already = true
		first := &siteLeader{says: []api.SiteResult{dbWorks}, then: func(context.Context) error { return errs.New(errs.Unavailable, "deposed") }}
		next := &siteLeader{
			says: []api.SiteResult{found, {Group: "2", Workload: "web", State: api.SiteWorks, Host: "beta"}},
			then: func(context.Context) error { return nil },
		}
		if out, err := followSite(t.Context(), first, next); err != nil || !strings.Contains(out, "1 db works beta - - 2 web works beta") {
			t.Errorf("%v: %s", err, out)
		}
	})
}

func TestOnlyCtrlCStopsTheRecoveryOfASite(t *testing.T) {
	for _, c := range []struct {
		signal    syscall.Signal
		stopFails error
		stopped   bool
		says      string
	}{
		{syscall.SIGINT, nil, true, "interrupted: 1 of 2 services do not work yet"},
		{syscall.SIGINT, errors.New("no answer"), true, "may go on"},
		{syscall.SIGTERM, nil, false, "the leader goes on"},
	} {
		ctx, stop := interruptible(t.Context())
		leader := &siteLeader{says: []api.SiteResult{dbWorks}, stopFails: c.stopFails, then: func(ctx context.Context) error {
			if err := syscall.Kill(os.Getpid(), c.signal); err != nil {
				return err
			}
			<-ctx.Done()
			return ctx.Err()
		}}
		out, err := followSite(ctx, leader, leader)
		stop()
		if leader.stopped != c.stopped || !strings.Contains(fmt.Sprint(err), c.says) || errs.NextOf(err) == "" {
			t.Errorf("%s: stopped %t, %v: %s", c.signal, leader.stopped, err, out)
		}
	}
}

func TestAnAdvisedRecoveryKeepsAlone(t *testing.T) {
	refusal := errs.New(errs.Refused, "its newest point is damaged").WithNext("drover recover db --point 12:00")
	for alone, want := range map[bool]string{false: "drover recover db --point 12:00", true: "drover recover db --alone --point 12:00"} {
		if err := keepAlone(refusal, "db", alone); errs.NextOf(err) != want || err.Error() != refusal.Error() || errs.KindOf(err) != errs.Refused {
			t.Errorf("%v → %s", err, errs.NextOf(err))
		}
	}
}
