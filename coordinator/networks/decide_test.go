package networks

import (
	"strings"
	"testing"

	"drover/coordinator/record"
	"drover/internal/model/reason"
	"drover/internal/model/routes"
	"drover/internal/protocol"
)

func TestAPlainTunnelChangesOverOnlyIfNoHostWouldBeCutOff(t *testing.T) {
	for what, c := range map[string]struct {
		encryption     routes.Encryption
		recorded, said routes.Key
		silent         bool
		problem        string
	}{
		"all is ready":             {recorded: routes.Key{1}, said: routes.Key{1}},
		"the host is silent":       {recorded: routes.Key{1}, said: routes.Key{1}, silent: true, problem: "host alpha does not answer"},
		"its key is not recorded":  {said: routes.Key{1}, problem: "host alpha has reported no key"},
		"it can no longer encrypt": {recorded: routes.Key{1}, problem: "host alpha has reported no key"},
		"an admin wants it plain":  {encryption: routes.Plain, silent: true},
	} {
		s := &record.State{
			Format:  protocol.Current,
			Hosts:   map[string]record.Host{"alpha": {Name: "alpha", Tunnel: routes.Member{Number: 1, Key: c.recorded}}},
			Routing: record.Routing{Networks: []routes.Network{{Name: "inner"}}, Tunnel: routes.Tunnel{Encryption: c.encryption}},
		}
		got := plainReasons(s, func(string) (routes.Report, bool) { return routes.Report{Key: c.said}, !c.silent })
		if (len(got) == 0) != (c.problem == "") || len(got) > 0 && (got[0].Code != reason.NetworkPlain || !strings.Contains(got[0].Text, c.problem)) {
			t.Errorf("if %s: %+v", what, got)
		}
	}
}
