package main

import (
	"cmp"
	"context"
	"slices"

	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
	"drover/internal/errs"
)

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

// recoverSite has the leader recover a site, and follows that.
func (a *app) recoverSite(ctx context.Context, c *cluster, req api.SiteRequest) error {
	results := render.Site(req.Waiting())
	o, failed := a.operate(ctx, c, api.OperationRequest{Verb: api.VerbRecover, Site: &req}, func(r api.Report) error {
		i := slices.IndexFunc(results, func(was api.SiteResult) bool { return was.Workload == r.Name })
		if i < 0 || r.Site == nil {
			return errs.New(errs.Failed, "the leader reports %q, which is not part of the site", r.Name)
		}
		now := *r.Site
		now.Waits, now.Error = render.OneLine(now.Waits), render.OneLine(now.Error)
		results[i] = now
		_ = a.Update(render.SiteProgress{Last: now, All: results}) // the exit code still counts if the reader has gone
		return nil
	})
	if o.Ended.IsZero() {
		return failed
	}
	return cmp.Or(a.Conclude(results), failed)
}
