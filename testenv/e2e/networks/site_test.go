package networks

import (
	"context"
	"fmt"
	"net/netip"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/testenv/built"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/host/hosttest"
)

const traffic = "/usr/local/bin/traffic"

// site is a cluster whose workers share no subnet, and a client that is no member.
type site struct {
	*cluster.Cluster
	t      testing.TB
	client *host.Host
}

func newSite(t testing.TB, o cluster.Options) *site {
	t.Helper()
	bed := hosttest.Bed(t)
	o.Drover, o.Coordinators, o.Routed = hosttest.Build(t, built.Drover), []string{"ceres"}, true
	if o.Workers == nil {
		o.Workers = []string{"alpha", "beta", "gamma"}
	}
	c, err := cluster.New(t.Context(), bed, o)
	must(t, err)
	s := &site{Cluster: c, t: t}
	s.client, err = bed.Host(t.Context(), "client", host.Options{Address: "10.77.99.2/24", Gateway: "10.77.99.1", Router: c.Router})
	must(t, err)
	for _, m := range c.Workers {
		hosttest.Install(t, "./testenv/victims/traffic", traffic, m.Host)
		s.sh(m.Host, "nft add table inet strict; nft add chain inet strict f '{ type filter hook forward priority 0; }';"+
			"nft add rule inet strict f ct state invalid drop") // as podman and most firewalls do
	}
	return s
}

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// with returns the site for a subtest.
func (s *site) with(t testing.TB) *site { return &site{s.Cluster, t, s.client} }

func (s *site) worker(name string) *cluster.Member {
	for _, m := range s.Workers {
		if m.Name == name {
			return m
		}
	}
	s.t.Fatalf("there is no worker %s", name)
	return nil
}

func addressOf(h *host.Host) string {
	address, _, _ := strings.Cut(h.Options.Address, "/")
	return address
}

// door returns a port of a worker's own address.
func (s *site) door(worker string, port int) string {
	return fmt.Sprintf("%s:%d", addressOf(s.worker(worker).Host), port)
}

// try runs drover with the words of a line.
func (s *site) try(line string) (string, error) {
	ctx, cancel := context.WithTimeout(s.t.Context(), hosttest.Patience)
	defer cancel()
	return s.Drover(ctx, strings.Fields(line)...)
}

func (s *site) drover(line string) string {
	s.t.Helper()
	out, err := s.try(line)
	must(s.t, err)
	return out
}

// refused fails the test unless a command fails, and says all of these things.
func (s *site) refused(line string, says ...string) {
	s.t.Helper()
	out, err := s.try(line)
	if err == nil {
		s.t.Fatalf("drover %s has succeeded: %s", line, out)
	}
	for _, want := range says {
		if said := strings.Join(strings.Fields(out+" "+err.Error()), " "); !strings.Contains(said, want) {
			s.t.Errorf("drover %s does not say %q: %s", line, want, said)
		}
	}
}

func (s *site) eventually(line string) {
	s.t.Helper()
	hosttest.Eventually(s.t, "drover "+line, func() bool { _, err := s.try(line); return err == nil })
}

func (s *site) sh(h *host.Host, script string) string {
	s.t.Helper()
	return hosttest.Run(s.t, h, "sh", "-ec", script)
}

// at returns the address and port of a workload's server.
func (s *site) at(workload string) string {
	s.t.Helper()
	w, err := s.Workload(s.t.Context(), workload)
	must(s.t, err)
	addr, _ := w.Spec.Routed()
	return netip.AddrPortFrom(addr, 7000).String()
}

// run starts the server as a workload, and returns its address and port.
func (s *site) run(name, flags string) string {
	s.t.Helper()
	s.drover("run " + name + " " + flags + " -- " + traffic)
	return s.at(name)
}

func (s *site) move(workload, to string, args ...string) api.Migration {
	s.t.Helper()
	ctx, cancel := context.WithTimeout(s.t.Context(), hosttest.Patience)
	defer cancel()
	m, err := s.Migrate(ctx, nil, workload, to, args...)
	must(s.t, err)
	return m
}
