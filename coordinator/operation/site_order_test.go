package operation

import (
	"fmt"
	"strings"
	"testing"

	"drover/coordinator/api"
)

// stages returns a site with one stage for each workload.
func stages(names ...string) (req api.SiteRequest) {
	for _, name := range names {
		req.Groups = append(req.Groups, api.Group{Name: name, Workloads: []api.GroupMember{{Workload: name}}})
	}
	return req
}

func TestAStageThatFailsStopsTheLaterOnesUnlessItSaysToGoOn(t *testing.T) {
	for onFailure, want := range map[string]string{"": "0 1 skip 2 after b", api.GroupContinue: "0 1 2"} {
		site := stages("a", "b", "c").Groups
		site[1].OnFailure = onFailure
		var got []string
		InOrder(t.Context(), site, func(first int, stage api.Group) bool {
			got = append(got, fmt.Sprint(first))
			return stage.Name != "b"
		}, func(i int, failed string) { got = append(got, fmt.Sprint("skip ", i, " after ", failed)) })
		if strings.Join(got, " ") != want {
			t.Errorf("on_failure %q: %v, want %s", onFailure, got, want)
		}
	}
}
