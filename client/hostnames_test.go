package client

import (
	"context"
	"encoding/json"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/rpc/call"
)

// listening is a cluster with the host beta. It notes the arguments of all calls but Hosts.
type listening struct {
	api.Calls
	heard    string
	listings int
}

func (l *listening) Hosts(context.Context) ([]api.Host, error) {
	l.listings++
	return []api.Host{{Name: "beta", Address: "10.0.0.2:7202"}}, nil
}

func listen() (*listening, api.Calls) {
	l := &listening{}
	l.Calls = api.Through(func(_ context.Context, c call.Call[api.Calls]) error {
		text, err := json.Marshal(c.Args)
		l.heard = string(text)
		return err
	})
	return l, withHostNames(l)
}

func TestOnlyTheNamesOfHostsAreRespelled(t *testing.T) {
	ctx := t.Context()
	for _, tc := range []struct {
		what     string
		make     func(api.Calls)
		want     string
		listings int
	}{
		{"a path", func(c api.Calls) { c.Cordon(ctx, "Beta", true) }, `["beta",true]`, 1},
		{"a target", func(c api.Calls) { c.Doctor(ctx, "Beta", "beta.lan") }, `["Beta","beta"]`, 1},
		{"a host", func(c api.Calls) { c.Restore(ctx, "Beta", "10.0.0.2:7202", "Beta", "") }, `["Beta","beta","Beta",""]`, 1},
		{"a field", func(c api.Calls) { c.Migrate(ctx, api.MigrateRequest{Workload: "Beta", To: "Beta"}) }, `"workload":"Beta","to":"beta"`, 1},
		{"a list", func(c api.Calls) { c.Unmanaged(ctx, api.UnmanagedQuery{Hosts: []string{"Beta", "Gamma"}}) }, `["beta","Gamma"]`, 1},
		{"a host to prepare", func(c api.Calls) { c.Submit(ctx, api.OperationRequest{Verb: api.VerbPrepare, Target: "Beta"}) }, `"beta"`, 1},
		{"a service to stop", func(c api.Calls) { c.Submit(ctx, api.OperationRequest{Verb: api.VerbStop, Target: "Beta"}) }, `"Beta"`, 0},
		{"a right name", func(c api.Calls) { c.Cordon(ctx, "beta", true) }, `["beta",true]`, 0},
	} {
		cluster, c := listen()
		tc.make(c)
		if !strings.Contains(cluster.heard, tc.want) || cluster.listings != tc.listings {
			t.Errorf("%s arrives as %s after %d listings", tc.what, cluster.heard, cluster.listings)
		}
	}
}

func TestRespellingLeavesTheCallersRequestAlone(t *testing.T) {
	req := api.OperationRequest{Site: &api.SiteRequest{To: "Beta"}}
	req.Adopt.Services = []api.Adoptee{{RunRequest: api.RunRequest{Host: "Beta"}}}
	req.Protect.Settings.To = []string{"Beta"}
	cluster, c := listen()
	c.Submit(t.Context(), req)
	if strings.Count(cluster.heard, `"beta"`) != 3 {
		t.Errorf("it arrives as %s", cluster.heard)
	}
	if req.Site.To != "Beta" || req.Adopt.Services[0].Host != "Beta" || req.Protect.Settings.To[0] != "Beta" {
		t.Errorf("the request has become %+v", req)
	}
}
