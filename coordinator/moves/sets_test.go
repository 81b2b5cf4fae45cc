package moves

import (
	"strings"
	"testing"

	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

func memberWith(name, address string, findings ...workerapi.Finding) member {
	w := record.Workload{Name: name, Spec: workload.Spec{Name: name, Address: address}}
	listeners := []workerapi.Listener{{Proto: "tcp", Address: "0.0.0.0", Port: 25}}
	return member{Workload: w, inv: workerapi.Inventory{Findings: findings, Listeners: listeners}, asked: true}
}

// objectionsTo returns what a refusal would say of the sources' findings.
func objectionsTo(s *set) (all, advice string) {
	var members []examinedMember
	for _, m := range s.members {
		members = append(members, examinedMember{m.Workload, Examination{Findings: s.weigh(s.forClients(m))}})
	}
	return Examination{Findings: findingsOfSet(members)}.Objections()
}

func TestTheAddressOfASetServesItsMembers(t *testing.T) {
	atHost := workerapi.Finding{Check: workerapi.CheckClients, Verdict: workerapi.Go, Grade: workerapi.Warning, Strands: true, Mend: "an address of its own"}
	noAddress := atHost
	noAddress.Code = errs.PortsStay
	apart := memberWith("web", "10.0.0.9/24")
	apart.inv.OwnNetNS = true
	for _, c := range []struct {
		what   string
		other  member
		found  workerapi.Finding
		advice string // "" is GO
	}{
		{"clients at the set's address", memberWith("web", "10.0.0.9/24"), noAddress, ""},
		{"a client at the host's address", memberWith("web", "10.0.0.9/24"), atHost, "let them use 10.0.0.9"},
		{"an address that it does not listen at", memberWith("web", "fd00::9/64"), noAddress, "an address of its own"},
		{"an address in another network namespace", apart, noAddress, "drover update mta --address"},
		{"no address", memberWith("web", "", noAddress), noAddress, "drover label service web mta "},
	} {
		no, advice := objectionsTo(&set{keeps: true, members: []member{c.other, memberWith("mta", "", c.found)}})
		if (no == "") != (c.advice == "") || !strings.Contains(advice, c.advice) || strings.Count(advice, "--address") > 1 {
			t.Errorf("%s: refused for %q, with the advice %q; want %q", c.what, no, advice, c.advice)
		}
	}
}

func TestEachFaultOfASetAndEachAdviceIsNamedOnce(t *testing.T) {
	refusal := func(detail, advice string) workerapi.Finding {
		return workerapi.Finding{Check: "files", Host: "beta", Verdict: workerapi.NoGo, Detail: detail, Mend: advice}
	}
	differs := refusal("/etc/aliases.db differs", "copy it")
	s := &set{members: []member{
		memberWith("a", "", differs, differs),
		memberWith("b", "", differs, refusal("it lacks perl", "prepare it")),
		memberWith("c", "", refusal("it lacks php", "prepare it"), differs),
	}}
	const want = "files on beta: a, b, c: /etc/aliases.db differs; files on beta: b: it lacks perl; c: it lacks php"
	if got, advice := objectionsTo(s); got != want || advice != "copy it" {
		t.Errorf("got %q with the advice %q, want %q", got, advice, want)
	}
}
