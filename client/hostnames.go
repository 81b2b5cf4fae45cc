package client

import (
	"context"
	"net"
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/internal/model/migration"
	"drover/internal/model/routes"
	workerapi "drover/worker/api"
)

// hostNames wraps a coordinator to accept other spellings of a host's name. Only such a spelling costs an extra call.
type hostNames struct{ api.Calls }

// HostName returns the name of the one host that text spells, such as beta for Beta, beta.lan or beta:7202. If there is
// none, it returns text.
func (c *Client) HostName(ctx context.Context, text string) string {
	return hostNames{c.Coordinator}.host(ctx, text)
}

// host returns the name of the one host that text matches, or else text.
func (n hostNames) host(ctx context.Context, text string) string {
	if !strings.ContainsAny(text, ".:") && text == strings.ToLower(text) {
		return text
	}
	hosts, err := n.Hosts(ctx)
	if err != nil || slices.ContainsFunc(hosts, func(h api.Host) bool { return h.Name == text }) {
		return text
	}
	bare := text
	if host, _, err := net.SplitHostPort(text); err == nil {
		bare = host
	}
	short, _, _ := strings.Cut(bare, ".")
	for _, same := range []func(api.Host) bool{
		func(h api.Host) bool { return h.Address == text },
		func(h api.Host) bool { return strings.EqualFold(h.Name, bare) },
		func(h api.Host) bool { return strings.EqualFold(h.Name, short) },
	} {
		i := slices.IndexFunc(hosts, same)
		if i >= 0 && !slices.ContainsFunc(hosts[i+1:], same) {
			return hosts[i].Name
		}
	}
	return text
}

func (n hostNames) Doctor(ctx context.Context, workload, target string) (api.DoctorReport, error) {
	return n.Calls.Doctor(ctx, workload, n.host(ctx, target))
}

func (n hostNames) Run(ctx context.Context, req api.RunRequest) (api.Workload, error) {
	req.Host = n.host(ctx, req.Host)
	return n.Calls.Run(ctx, req)
}

func (n hostNames) Remove(ctx context.Context, name string, o api.RemoveOptions) (api.Removal, error) {
	o.Host = n.host(ctx, o.Host)
	return n.Calls.Remove(ctx, name, o)
}

func (n hostNames) Continue(ctx context.Context, name string, o api.ContinueOptions) (api.Workload, error) {
	o.Host, o.Off = n.host(ctx, o.Host), n.host(ctx, o.Off)
	return n.Calls.Continue(ctx, name, o)
}

func (n hostNames) Restore(ctx context.Context, name, host, dir string, final migration.FinalState) (api.Workload, error) {
	return n.Calls.Restore(ctx, name, n.host(ctx, host), dir, final)
}

func (n hostNames) Protect(ctx context.Context, name string, p api.Protection) (api.Workload, error) {
	p.To = slices.Clone(p.To)
	for i := range p.To {
		p.To[i] = n.host(ctx, p.To[i])
	}
	return n.Calls.Protect(ctx, name, p)
}

func (n hostNames) Recover(ctx context.Context, name string, o api.RecoverOptions) (api.Recovered, error) {
	o.To, o.Off = n.host(ctx, o.To), n.host(ctx, o.Off)
	return n.Calls.Recover(ctx, name, o)
}

func (n hostNames) CheckRecover(ctx context.Context, req api.RecoverCheck) ([]api.RecoverForecast, error) {
	req.To = n.host(ctx, req.To)
	return n.Calls.CheckRecover(ctx, req)
}

func (n hostNames) RecoverSite(ctx context.Context, req api.SiteRequest, f func(api.SiteResult) error) error {
	req.To = n.host(ctx, req.To)
	return n.Calls.RecoverSite(ctx, req, f)
}

func (n hostNames) StopSite(ctx context.Context, req api.SiteRequest) error {
	req.To = n.host(ctx, req.To)
	return n.Calls.StopSite(ctx, req)
}

func (n hostNames) Drill(ctx context.Context, req api.DrillRequest, f func(api.DrillProgress) error) error {
	req.Host, req.To = n.host(ctx, req.Host), n.host(ctx, req.To)
	return n.Calls.Drill(ctx, req, f)
}

func (n hostNames) ScheduleDrill(ctx context.Context, plan, cron string, req api.DrillRequest) (api.Plan, error) {
	req.Host, req.To = n.host(ctx, req.Host), n.host(ctx, req.To)
	return n.Calls.ScheduleDrill(ctx, plan, cron, req)
}

func (n hostNames) Migrate(ctx context.Context, req api.MigrateRequest) (api.Migration, error) {
	req.To = n.host(ctx, req.To)
	return n.Calls.Migrate(ctx, req)
}

func (n hostNames) DryRun(ctx context.Context, req api.MigrateRequest, f func(api.DryRun) error) error {
	req.To = n.host(ctx, req.To)
	return n.Calls.DryRun(ctx, req, f)
}

func (n hostNames) Apply(ctx context.Context, p api.PlanSpec) (api.Plan, error) {
	p.Migrations = slices.Clone(p.Migrations)
	known := map[string]string{}
	for i := range p.Migrations {
		to := &p.Migrations[i].To
		if known[*to] == "" {
			known[*to] = n.host(ctx, *to)
		}
		*to = known[*to]
	}
	return n.Calls.Apply(ctx, p)
}

func (n hostNames) Drain(ctx context.Context, req api.DrainRequest) (api.DrainReport, error) {
	req.Host = n.host(ctx, req.Host)
	return n.Calls.Drain(ctx, req)
}

func (n hostNames) Cordon(ctx context.Context, host string, on bool) (api.Host, error) {
	return n.Calls.Cordon(ctx, n.host(ctx, host), on)
}

func (n hostNames) LimitHost(ctx context.Context, host string, bytesPerSecond int64) (api.Host, error) {
	return n.Calls.LimitHost(ctx, n.host(ctx, host), bytesPerSecond)
}

func (n hostNames) RemoveHost(ctx context.Context, name string, o api.RemoveHostOptions) (api.HostRemoval, error) {
	return n.Calls.RemoveHost(ctx, n.host(ctx, name), o)
}

func (n hostNames) Rearm(ctx context.Context, host string, req workerapi.RearmRequest) (workerapi.Disarmed, error) {
	return n.Calls.Rearm(ctx, n.host(ctx, host), req)
}

func (n hostNames) Examine(ctx context.Context, req api.ExamineRequest) (api.DoctorReport, error) {
	req.Host, req.Target = n.host(ctx, req.Host), n.host(ctx, req.Target)
	return n.Calls.Examine(ctx, req)
}

func (n hostNames) ScheduleBackups(ctx context.Context, s api.BackupSchedule) (api.Backups, error) {
	s.To = n.each(ctx, s.To)
	return n.Calls.ScheduleBackups(ctx, s)
}

func (n hostNames) TakeOver(ctx context.Context, name string, req api.TakeOverRequest) (api.TakenOver, error) {
	req.Off = n.each(ctx, req.Off)
	return n.Calls.TakeOver(ctx, name, req)
}

func (n hostNames) FetchPoint(ctx context.Context, name string, req api.FetchRequest, progress func(api.Fetching) error) error {
	req.To = n.host(ctx, req.To)
	return n.Calls.FetchPoint(ctx, name, req, progress)
}

func (n hostNames) Unmanaged(ctx context.Context, q api.UnmanagedQuery) ([]api.Unmanaged, error) {
	q.Hosts = n.each(ctx, q.Hosts)
	return n.Calls.Unmanaged(ctx, q)
}

func (n hostNames) Discover(ctx context.Context, q api.UnmanagedQuery) ([]api.Unmanaged, error) {
	q.Hosts = n.each(ctx, q.Hosts)
	return n.Calls.Discover(ctx, q)
}

func (n hostNames) ChangeUnmanaged(ctx context.Context, change api.UnmanagedChange) (api.UnmanagedRules, error) {
	change.Hosts = n.each(ctx, change.Hosts)
	return n.Calls.ChangeUnmanaged(ctx, change)
}

func (n hostNames) Passing(ctx context.Context, host string) ([]routes.Transit, error) {
	return n.Calls.Passing(ctx, n.host(ctx, host))
}

func (n hostNames) CutPassing(ctx context.Context, host string) ([]routes.Transit, error) {
	return n.Calls.CutPassing(ctx, n.host(ctx, host))
}

func (n hostNames) Submit(ctx context.Context, req api.OperationRequest) (api.Operation, error) {
	hosts := []*string{&req.Drill.Host, &req.Drill.To, &req.Recover.To, &req.Recover.Off}
	if req.Verb == api.VerbPrepare {
		hosts = append(hosts, &req.Target)
	}
	if req.Site != nil {
		req.Site = new(*req.Site)
		hosts = append(hosts, &req.Site.To)
	}
	req.Adopt.Services = slices.Clone(req.Adopt.Services)
	for i := range req.Adopt.Services {
		hosts = append(hosts, &req.Adopt.Services[i].Host)
	}
	for _, host := range hosts {
		*host = n.host(ctx, *host)
	}
	req.Protect.Settings.To = n.each(ctx, req.Protect.Settings.To)
	return n.Calls.Submit(ctx, req)
}

// each applies host to a list.
func (n hostNames) each(ctx context.Context, texts []string) (names []string) {
	for _, text := range texts {
		names = append(names, n.host(ctx, text))
	}
	return names
}
