package networks

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/testenv/cluster"
	"drover/testenv/host"
	"drover/testenv/internal/fixture"
)

const traffic = "/usr/local/bin/traffic"

// site is a cluster and the clients of its workloads, for one test.
type site struct {
	*fixture.Cluster
	t testing.TB
}

// newSite returns a site whose workers share no subnet.
func newSite(t testing.TB, o cluster.Options) *site {
	t.Helper()
	if o.Routed = true; o.Workers == nil {
		o.Workers = []string{"alpha", "beta", "gamma"}
	}
	s := &site{fixture.New(t, o), t}
	s.AddClient(t, "10.77.99.2/24")
	s.Install(t, "./testenv/victims/traffic")
	for _, m := range s.Workers {
		fixture.Sh(t, m.Host, "nft add table inet strict; nft add chain inet strict f '{ type filter hook forward priority 0; }';"+
			"nft add rule inet strict f ct state invalid drop") // as podman and most firewalls do
	}
	return s
}

// with returns the site for a subtest.
func (s *site) with(t testing.TB) *site { return &site{s.Cluster, t} }

func addressOf(h *host.Host) string {
	address, _, _ := strings.Cut(h.Options.Address, "/")
	return address
}

// door returns a port of a worker's own address.
func (s *site) door(worker string, port int) string {
	return fmt.Sprintf("%s:%d", addressOf(s.Member(s.t, worker).Host), port)
}

// drover is Do for the words of a line.
func (s *site) drover(line string) string {
	s.t.Helper()
	return s.Do(s.t, strings.Fields(line)...)
}

// says reports whether a command's output or error has a text, however that is wrapped.
func says(a fixture.Answer, text string) bool {
	return strings.Contains(strings.Join(strings.Fields(a.Out+" "+a.Complaint), " "), text)
}

// refused fails the test unless a command fails with an error of a kind, and says all the texts.
func (s *site) refused(kind errs.Kind, line string, texts ...string) {
	s.t.Helper()
	a := s.Ask(s.t, strings.Fields(line)...)
	if a.Code == 0 {
		s.t.Fatalf("drover %s has succeeded: %s", line, a.Out)
	}
	if !a.Is(kind) || slices.ContainsFunc(texts, func(text string) bool { return !says(a, text) }) {
		s.t.Errorf("drover %s is not %s with %q: %s", line, kind, texts, a)
	}
}

// cannotStop fails the test unless `drover ok-to-stop` refuses a host, and each text is in a reason with the code.
func (s *site) cannotStop(worker, code string, texts ...string) {
	s.t.Helper()
	a := s.Ask(s.t, "ok-to-stop", worker, "--json")
	var report api.StopReport
	if err := json.Unmarshal([]byte(a.Out), &report); err != nil || !a.Is(errs.Refused) {
		s.t.Fatalf("drover ok-to-stop %s: %s", worker, a)
	}
	for _, text := range texts {
		if !slices.ContainsFunc(report.Reasons, func(r reason.Reason) bool {
			return r.Code == code && strings.Contains(r.Text+"\n"+r.Command, text)
		}) {
			s.t.Errorf("no reason %s says %q: %+v", code, text, report.Reasons)
		}
	}
}

// eventually is Insist for the words of a line.
func (s *site) eventually(line string) {
	s.t.Helper()
	s.Insist(s.t, strings.Fields(line)...)
}

// at returns the address and port of a workload's server.
func (s *site) at(workload string) string {
	s.t.Helper()
	addr, _ := s.Workload(s.t, workload).Spec.Routed()
	return netip.AddrPortFrom(addr, 7000).String()
}

// run starts the server as a workload, and returns its address and port.
func (s *site) run(name, flags string) string {
	s.t.Helper()
	s.drover("run " + name + " " + flags + " -- " + traffic)
	return s.at(name)
}
