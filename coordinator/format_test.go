package coordinator

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"drover/coordinator/api"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/protocol"
)

// upTo has a coordinator that wants to join read the record up to that format.
func (c *cluster) upTo(format int) error {
	c.t.Helper()
	key := must(pki.NewKey())(c.t)
	_, err := c.ask(c.leader(), api.JoinRequest{Name: "c4", Role: pki.RoleCoordinator, Address: "c4:7201", Key: pki.Format(key.PublicKey()), Reads: format})
	return err
}

func TestTheRecordsFormatRisesOnceEveryCoordinatorReadsIt(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := newClusterOf(t, 3, 1)
		defer c.close()
		time.Sleep(time.Minute) //nolint:forbidigo // a bubble's time
		st := must(c.any().Cluster(t.Context()))(t)
		if st.Format != 1 {
			t.Errorf("the record has format %d, which c1 cannot read", st.Format)
		}
		old := c.coordinators["c1"]
		old.stop()
		delete(c.coordinators, "c1")
		time.Sleep(time.Minute) //nolint:forbidigo // a bubble's time
		if f := c.leader().node.Format(); f != 1 {
			t.Errorf("the record has format %d while nobody knows what c1 reads", f)
		}
		old.cfg.Reads, old.cfg.Bootstrap = protocol.Current, false
		c.start(old.cfg)
		c.waitFor("the format has risen everywhere", func() bool {
			for _, m := range c.coordinators {
				if m.node.Format() != protocol.Current {
					return false
				}
			}
			return true
		})
		if err := c.upTo(1); errs.KindOf(err) != errs.Refused || !strings.Contains(errs.NextOf(err), "c4") {
			t.Errorf("a coordinator that cannot read the record joins: %v", err)
		}
		if err := c.upTo(protocol.Current); err != nil {
			t.Errorf("one that can: %v", err)
		}
	})
}
