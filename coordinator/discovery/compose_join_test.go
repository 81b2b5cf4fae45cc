package discovery

import (
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

func TestAContainerThatNeedsAFlagIsAdoptedByHand(t *testing.T) {
	s := api.Service{Spec: &workload.Spec{Name: "db"}}
	s.Name = "docker:db"
	why := cannotJoin(s, "alpha", errs.New(errs.Refused, "it writes to /data").WithCode(errs.NeedsVolume).WithNext("adopt it with --volume /data"))
	if why.Code != reason.ServiceNotAdopted || !strings.Contains(why.Command, "drover adopt db --container docker:db --host alpha") {
		t.Errorf("got %+v", why)
	}
}
