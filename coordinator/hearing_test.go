package coordinator

import (
	"io"
	"net/http"
	"strings"
	"testing"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/node"
	"drover/internal/crypto/pki"
	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/transfer/link"
	workerapi "drover/worker/api"
)

func TestOneHostCannotBlindThoseWhoAskForAll(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		c.addHost("alpha")
		c.run("web", "alpha")
		id, _ := c.enter("beta", "worker", "beta:7202")
		pool := link.NewPool(id, link.WithDial(c.net.From("beta")))
		defer pool.Close()
		long := strings.Repeat("<", 3<<20)
		say := func(change func(*api.Heartbeat)) error {
			hb := api.Heartbeat{Facts: workerapi.HostFacts{Name: "beta", Address: "beta:7202"}, Workloads: []workload.Status{{Name: "web", State: workload.Running}}}
			change(&hb)
			_, err := api.NewClient(pool.HTTP("c1:7201", "coordinator")).Heartbeat(t.Context(), hb)
			return err
		}
		for what, change := range map[string]func(*api.Heartbeat){
			"a long version": func(hb *api.Heartbeat) { hb.Facts.Version = long },
			"a long address": func(hb *api.Heartbeat) { hb.Facts.Address = long + ":1" },
			"no address":     func(hb *api.Heartbeat) { hb.Facts.Address = "beta" },
			"a long state":   func(hb *api.Heartbeat) { hb.Workloads[0].State = workload.State(long) },
			"a long name":    func(hb *api.Heartbeat) { hb.Workloads[0].Name = long },
		} {
			wantKind(t, what, say(change), errs.Invalid)
		}
		if err := say(func(hb *api.Heartbeat) { hb.Workloads[0].Trouble = strings.Repeat("a", 3<<20) }); err != nil {
			t.Errorf("a long trouble: %v", err)
		}
		must(c.any().Hosts(t.Context()))(t)
		for _, w := range must(c.any().Workloads(t.Context()))(t) {
			for _, r := range w.Reasons {
				if len(r.Text) > 2*node.MaxText {
					t.Errorf("it is passed on in %d bytes", len(r.Text))
				}
			}
		}
		time.Sleep(time.Second) //nolint:forbidigo // a bubble's time, in which the connections end
	})
}

// slowly is a body that begins, and then keeps its reader waiting for five minutes.
type slowly struct{ io.Reader }

func (s slowly) Read(p []byte) (int, error) {
	if n, err := s.Reader.Read(p); err == nil {
		return n, nil
	}
	time.Sleep(5 * time.Minute) //nolint:forbidigo // a bubble's time
	return 0, io.ErrUnexpectedEOF
}

func TestWhoMayOnlyLookHasLittleToSayAndNotForEver(t *testing.T) {
	inBubble(t, 1, func(t *testing.T, c *cluster) {
		key, pool := c.keyed("ann")
		defer pool.Close()
		if err := c.any().SetOperator(t.Context(), api.Operator{Name: "ann", Key: key, Role: "viewer"}); err != nil {
			t.Fatal(err)
		}
		web := pool.HTTP("c1:7201", pki.Coordinator("c1").String())
		ask := func(body io.Reader) (status int, took time.Duration) {
			began := time.Now()
			resp, err := web.Do(must(http.NewRequestWithContext(t.Context(), http.MethodPost, "http://drover/v1/workloads/x/doctor", body))(t))
			if err == nil {
				status = resp.StatusCode
				resp.Body.Close()
			}
			return status, time.Since(began)
		}
		if status, _ := ask(strings.NewReader(`{"target":"` + strings.Repeat("a", 100<<10))); status != http.StatusBadRequest {
			t.Errorf("a body of 100 KiB: %d", status)
		}
		if status, took := ask(slowly{strings.NewReader(`{"target":"`)}); status != http.StatusBadRequest || took > 2*time.Minute {
			t.Errorf("a body without an end: %d after %s", status, took)
		}
		time.Sleep(5 * time.Minute) //nolint:forbidigo // a bubble's time, in which the connections end
	})
}
