package site

import (
	"context"
	"crypto/tls"
	_ "embed"
	"encoding/json"
	"fmt"
	"net/http"
	"testing"
	"time"

	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/rootfs"
)

// address is where clients find the site.
const address = "10.77.0.50"

//go:embed testdata/install.sh
var installScript string

// site is a cluster whose host old runs the site, which is not adopted yet. Its host new is bare.
type site struct {
	*fixture.Cluster
	Old, New *cluster.Member
}

func newSite(t *testing.T) *site {
	t.Helper()
	c := fixture.New(t, cluster.Options{
		Systemd: true, Workers: []string{"old", "new"}, WithOn: map[string][]string{"old": {rootfs.Site}, "new": {rootfs.Bare}},
	})
	s := &site{c, c.Member(t, "old"), c.Member(t, "new")}
	s.AddClient(t, "10.77.0.40/24")
	fixture.Check(t, s.Old.Install("testdata/app.py", "/opt/shop/app.py"))
	fixture.Sh(t, s.Old.Host, installScript+"ip addr add "+address+"/24 dev eth0")
	s.awaitAnswer(t, "first")
	return s
}

// answer is what a client learns from a request.
type answer struct {
	Version        int    // of the code
	Greeting       string // from the environment file
	Orders, Cached int    // in PostgreSQL and in redis
	Certificate    string // its common name
}

// order stores an order over a new connection, unless the site has one of that name. "" stores none.
func (s *site) order(ctx context.Context, name string) (a answer, err error) {
	client := http.Client{Transport: &http.Transport{
		DialContext: s.Client.Dial, DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true},
	}}
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "https://"+address+"/"+name, nil)
	if err != nil {
		return a, err
	}
	resp, err := client.Do(req)
	if err != nil {
		return a, err
	}
	defer resp.Body.Close()
	if resp.StatusCode != http.StatusOK {
		return a, fmt.Errorf("the site answers %s", resp.Status)
	}
	a.Certificate = resp.TLS.PeerCertificates[0].Subject.CommonName
	err = json.NewDecoder(resp.Body).Decode(&a)
	return a, err
}

// awaitAnswer repeats an order until the site answers.
func (s *site) awaitAnswer(t *testing.T, name string) (a answer) {
	t.Helper()
	fixture.Until(t, "the site answers", func(ctx context.Context) (err error) {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		a, err = s.order(ctx, name)
		return err
	})
	return a
}

// typeIn runs commands as the operator, and returns all that they say.
func (s *site) typeIn(t *testing.T, commands string) string {
	t.Helper()
	return hosttest.Shell(t, s.Coordinators[0].Host, commands)
}

// reboot shuts a host down in order, and boots it.
func (s *site) reboot(t *testing.T, m *cluster.Member) {
	t.Helper()
	fixture.Try(t, m.Host, "systemctl", "reboot") // the shutdown may end the command
	hosttest.Eventually(t, m.Name+" is down", func() bool { return !m.Up() })
	s.cutPower(t, m)
}

// cutPower switches a host off and on.
func (s *site) cutPower(t *testing.T, m *cluster.Member) {
	t.Helper()
	fixture.Check(t, m.Kill(t.Context()))
	fixture.Check(t, m.PowerOn(t.Context()))
	s.AwaitUp(t, m.Name)
}
