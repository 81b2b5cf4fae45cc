package top

import (
	"context"
	"errors"
	"strings"
	"time"

	"drover/client"
	"drover/cmd/drover/internal/render"
	"drover/configs"
	"drover/coordinator/api"
	"drover/coordinator/health"
)

const (
	// answerWithin bounds one refresh.
	answerWithin = 5 * time.Second
	outputLines  = 20
)

// request is what the screen needs from the cluster.
type request struct {
	query    api.OverviewQuery
	detail   api.Subject
	networks bool
}

type reply struct {
	overview api.Overview
	networks []api.Network
	detail   string
	err      error
}

// Feed asks the cluster, and connects again after a failure.
type Feed struct {
	Config configs.Client
	// Find returns the view that drover show prints for a name.
	Find func(ctx context.Context, c api.Coordinator, name string) (render.View, error)

	cluster *client.Client
	others  unmanaged
	logs    logs
}

// Close closes the connection, if there is one.
func (f *Feed) Close() {
	if f.cluster != nil {
		f.cluster.Close()
		f.cluster = nil
	}
}

// Overview returns the first rows of each list. With sets, a set is one row.
func (f *Feed) Overview(ctx context.Context, sets bool) (api.Overview, error) {
	a := f.fetch(ctx, request{query: api.OverviewQuery{Sets: sets}})
	return a.overview, a.err
}

func (f *Feed) fetch(ctx context.Context, req request) (answer reply) {
	if f.cluster == nil {
		c, err := client.Dial(ctx, f.Config)
		if alone, ok := errors.AsType[*client.NoLeaderError](err); ok {
			var text strings.Builder
			render.ExplainLeaderless(alone.Status).WriteText(&text)
			return reply{overview: health.Leaderless(alone.Status, time.Now()), detail: text.String()}
		} else if err != nil {
			return reply{err: err}
		}
		f.cluster, f.Config.Coordinators = c, c.Finder.Addresses()
	}
	ctx, cancel := context.WithTimeout(ctx, answerWithin)
	defer cancel()
	answer.overview, answer.err = f.cluster.Overview(ctx, req.query)
	switch {
	case answer.err != nil || answer.overview.Cluster.Leader == "": // another coordinator may know a leader
		f.Close()
	case req.detail.Name != "":
		answer.detail = f.detail(ctx, req.detail)
	case req.networks:
		answer.networks, answer.err = f.cluster.Networks(ctx)
	}
	return answer
}

// detail returns the output of explain and show for an object.
func (f *Feed) detail(ctx context.Context, of api.Subject) string {
	c := f.cluster
	if of.Kind == api.KindSet {
		return f.about(ctx, c, of)
	}
	e, err := c.Explain(ctx, of.String())
	if err != nil {
		return err.Error()
	}
	var text strings.Builder
	render.Explanation(e).WriteText(&text)
	text.WriteString("\n")
	switch of.Kind {
	case api.KindHost: // show would fetch all hosts, which is too much for every second
		if o, err := c.Overview(ctx, api.OverviewQuery{Host: of.Name, Sets: true}); err == nil {
			writeTables(&text, hostsTable(&o), workloadsTable(&o), movesTable(&o))
		}
		if others, err := f.others.of(ctx, c, of.Name); err == nil {
			text.WriteString("\n")
			render.Discovered(others).WriteText(&text)
		}
	case api.KindMaintenance:
		all, _ := c.Maintenances(ctx) // without them, the explanation stands alone
		if m, err := api.FindMaintenance(all, of.Name); err == nil {
			render.Maintenance(m).WriteText(&text)
		}
	default:
		if v, err := f.Find(ctx, c, render.KindWord(of.Kind)+"/"+of.Name); err == nil {
			v.WriteText(&text)
		}
	}
	if of.Kind == api.KindWorkload {
		text.WriteString(f.about(ctx, c, of))
	}
	return text.String()
}

// about returns the warnings and the latest output of a workload or a set, and a set's members before these.
func (f *Feed) about(ctx context.Context, c api.Coordinator, of api.Subject) string {
	o, err := c.Overview(ctx, api.OverviewQuery{About: of, Sets: true, Rows: 3})
	if err != nil {
		return err.Error()
	}
	if o.Details == nil { // it is gone
		return ""
	}
	var text strings.Builder
	if of.Kind == api.KindSet {
		writeSet(&text, of.Name, o)
	}
	writeWarnings(&text, o.Details)
	return text.String() + f.logs.of(ctx, c, of, o.Details.Members)
}

// unmanaged remembers a host's unmanaged services for a while, because finding them costs the host more than a refresh.
type unmanaged struct {
	at   time.Time
	list []api.Unmanaged
}

func (u *unmanaged) of(ctx context.Context, c *client.Client, host string) (_ []api.Unmanaged, err error) {
	if len(u.list) == 0 || u.list[0].Host != host || time.Since(u.at) > 10*refresh {
		u.list, err = c.Unmanaged(ctx, api.UnmanagedQuery{Hosts: []string{host}})
		u.at = time.Now()
	}
	return u.list, err
}
