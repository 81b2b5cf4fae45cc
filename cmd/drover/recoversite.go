package main

import (
	"context"
	"errors"
	"slices"
	"syscall"
	"time"

	"drover/client"
	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
)

// followSiteAgain is the advice when the command ends, and the recovery may not have.
const followSiteAgain = "repeat the command to follow or continue it; ctrl-C then stops it"

// stopSiteWithin is how long ctrl-C waits for the leader to stop a site's recovery.
const stopSiteWithin = 10 * time.Second

// offHosts is the user's statement that hosts are switched off, and how they know.
type offHosts struct {
	names  []string
	reason string
}

// only returns the options for a recovery that concerns one host.
func (f offHosts) only(o api.RecoverOptions) api.RecoverOptions {
	if o.Reason = f.reason; len(f.names) > 0 {
		o.Off = f.names[0]
	}
	return o
}

// know replaces the host names with the cluster's spelling. It keeps unknown names, because the host may have been
// removed.
func (f offHosts) know(ctx context.Context, c *cluster) {
	for i, text := range f.names {
		f.names[i] = c.HostName(ctx, text)
	}
}

// site returns the request to recover a site.
func (f offHosts) site(stages []api.Group, o api.RecoverOptions) api.SiteRequest {
	return api.SiteRequest{Groups: stages, Off: f.names, Reason: f.reason, Point: o.Point, To: o.To, FilesOnly: o.FilesOnly}
}

// siteWatch shows the recovery of a site.
type siteWatch struct {
	*app
	req     api.SiteRequest
	results render.Site
}

// recoverSite has the leader recover a site, and follows that. It repeats the request to a new leader.
func (a *app) recoverSite(ctx context.Context, c *cluster, stages []api.Group, off offHosts, o api.RecoverOptions) error {
	if _, _, err := c.toRecover(ctx, stages, off, o); err != nil { // an unknown name
		return err
	}
	s := &siteWatch{app: a, req: off.site(stages, o)}
	s.results = s.req.Waiting()
	err := client.Watch(ctx, c.Client, func(from api.Coordinator, f func(api.SiteResult) error) error {
		return from.RecoverSite(ctx, s.req, f)
	}, func(api.SiteResult) bool { return true }, s.show)
	if ctx.Err() != nil {
		err = s.interrupt(ctx, c)
	}
	if err != nil {
		return err
	}
	if err := a.Conclude(s.results); err != nil {
		return err
	}
	left, all := len(s.results)-s.results.Count(api.SiteWorks), render.Plural(len(s.results), "service")
	switch {
	case ctx.Err() != nil || s.results.Count(api.SiteInterrupted) > 0:
		return errs.New(errs.Failed, "interrupted: %d of %s do not work yet", left, all).
			WithNext("repeat the command: it goes on where it stopped")
	case left > 0:
		return errs.New(errs.Failed, "%d of %s do not work", left, all).
			WithNext("fix what failed, then repeat the command: it goes on where it stopped")
	}
	return nil
}

// show notes a result, and shows it if it has changed.
func (s *siteWatch) show(r api.SiteResult) error {
	i := slices.IndexFunc(s.results, func(was api.SiteResult) bool { return was.Workload == r.Workload })
	if i < 0 {
		return errs.New(errs.Failed, "the leader reports %q, which is not part of the site", r.Workload)
	}
	was := s.results[i]
	r.Waits, r.Error = render.OneLine(r.Waits), render.OneLine(r.Error)
	r.Already = r.Already && (was.Host == "" || was.Already) // a new leader finds running what the last one has recovered
	if s.results[i] = r; r != was {
		_ = s.Update(render.SiteProgress{Last: r, All: s.results}) // a reader that has gone does not end the recovery
	}
	return nil
}

// interrupt stops the recovery after ctrl-C. It returns an error if the recovery goes on, as it does after SIGTERM:
// that comes from a session or a machine that is shutting down, and not from a person who has changed their mind.
func (s *siteWatch) interrupt(ctx context.Context, c *cluster) error {
	if errors.Is(context.Cause(ctx), signalled{syscall.SIGTERM}) {
		return errs.New(errs.Failed, "stopped watching: the leader goes on recovering the site").WithNext(followSiteAgain)
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), stopSiteWithin)
	defer cancel()
	from, err := c.Finder.Find(ctx)
	if err == nil {
		err = from.StopSite(ctx, s.req)
	}
	if err != nil {
		return errs.New(errs.Failed, "the recovery of the site may go on, for it could not be stopped: %w", err).
			WithNext(followSiteAgain)
	}
	for _, r := range s.results {
		if r.State != api.SiteWorks && r.State != api.SiteFailed && r.State != api.SiteSkipped {
			r.State, r.Waits = api.SiteInterrupted, ""
			_ = s.show(r) // it is part of the site
		}
	}
	return nil
}
