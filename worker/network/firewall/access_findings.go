package firewall

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"drover/internal/model/reason"
	"drover/internal/model/routes"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// check is the name of this package's findings.
const check = "firewall"

// manyPorts is the decision that only some ports of a workload are compared.
const manyPorts = "firewall:ports"

// mayDiffer is the decision that a host may shut a port's clients out, and that rules which are not understood stay behind.
func mayDiffer(p Port) string { return "firewall:" + p.String() }

func hostDecides(host string, p Port) string { return workload.HostDecides(host, p.String()) }

func refusal(host, decision, fix, format string, args ...any) workerapi.Finding {
	return workerapi.Finding{Check: check, Host: host, Verdict: workerapi.NoGo, Decision: decision, Mend: fix, Detail: fmt.Sprintf(format, args...)}
}

func note(host, format string, args ...any) workerapi.Finding {
	return workerapi.Finding{Check: check, Host: host, Verdict: workerapi.Go, Detail: fmt.Sprintf(format, args...)}
}

func warning(host, fix, format string, args ...any) workerapi.Finding {
	f := note(host, format, args...)
	f.Grade, f.Mend = workerapi.Warning, fix
	return f
}

// sourceFindings refuses a published port whose clients could not come through the tunnel, as they must once it has left.
func sourceFindings(host string, s Service, a Access) (all []workerapi.Finding) {
	if s.IsRouted {
		return nil
	}
	hosts := routes.HostRange(s.Address)
	for _, r := range a.Doors {
		if r.Address != s.Address || !slices.Contains(s.Published, r.Of()) || len(r.Closed.Within(clientsIn(hosts))) == 0 {
			continue
		}
		all = append(all, refusal(host, mayDiffer(r.Of()),
			fmt.Sprintf("open the port for %s, which lets everybody in who reaches any host; or publish it no longer", hosts),
			"port %s is published, but closed to %s: after a move, the clients of this host arrive from there", r.Of(), hosts))
	}
	return all
}

// CheckTarget says whether the same clients would reach a tree on this host.
func (b *Book) CheckTarget(ctx context.Context, inv workerapi.Inventory) ([]workerapi.Finding, error) {
	if b == nil || !passesHost(inv.Spec) {
		return nil, nil
	}
	if len(inv.Firewall) == 0 {
		return []workerapi.Finding{warning(b.host, "upgrade drover there first, or see to it that both hosts have the same rules",
			"the firewalls are not compared, because %s or the leader runs an older release of drover", inv.Host)}, nil
	}
	a, err := parseAccess(inv.Firewall)
	if err != nil {
		return nil, err
	}
	h, err := b.read()
	if err != nil {
		return nil, err
	}
	all := targetFindings(inv.Spec, inv.Host, b.host, a, h.Compare(ctx, a, parseAddresses(inv.SetAddresses)))
	if a.Truncated && (a.HasRules || h.HasRules()) {
		all = append(all, refusal(b.host, manyPorts, "", "only the lowest %d of its ports are compared", maxPorts))
	}
	trials, err := h.Try(ctx, a)
	if ctx.Err() != nil {
		return nil, ctx.Err()
	}
	if err != nil {
		all = append(all, note(b.host, "its ports are judged only by the rules, and cannot be tried: %v", err))
	}
	all = append(all, trialFindings(b.host, trials)...)
	if (a.HasRules || h.HasRules()) && !slices.ContainsFunc(all, func(f workerapi.Finding) bool { return f.Verdict == workerapi.NoGo }) {
		all = append(all, note(b.host, "the same clients reach it as on %s%s", inv.Host, tried(trials)))
	}
	return all, nil
}

func tried(trials []Trial) string {
	var ports []string
	for _, t := range trials {
		ports = append(ports, t.Of().String())
	}
	if len(ports) == 0 {
		return ""
	}
	return "; probes have passed to " + some(slices.Compact(ports))
}

// maxNamedPorts is how many ports a text names.
const maxNamedPorts = 8

func some(names []string) string {
	if len(names) > maxNamedPorts {
		return strings.Join(names[:maxNamedPorts], ", ") + ", …"
	}
	return strings.Join(names, ", ")
}

func targetFindings(spec workload.Spec, source, host string, a Access, differences []Difference) (all []workerapi.Finding) {
	var closures []Closure
	for _, d := range differences {
		if slices.Contains(spec.Accepted, hostDecides(host, d.Of())) {
			d.MustClose, d.Unsure = false, nil
		}
		if c, isNeeded := d.Closure(a, true); isNeeded {
			closures = append(closures, c)
		}
		for _, o := range obstaclesOf(d, source, host) {
			if f := refusal(host, mayDiffer(d.Of()), o.fix, "%s", o.what); !slices.Contains(all, f) {
				all = append(all, f)
			}
		}
	}
	for _, port := range describe(closures) {
		all = append(all, warning(host, "to have the host's own firewall do that, see docs/firewalls.md", "as on %s, drover will keep port %s", source, port))
	}
	return all
}

// obstacle is a difference that no closure makes up for.
type obstacle struct{ what, fix string }

func obstaclesOf(d Difference, source, host string) (all []obstacle) {
	join := func(rules []string) string { return strings.Join(rules, " and ") }
	if len(d.ShutOut) > 0 {
		fix := "open it on " + host + ", also for its next boot"
		if d.Opening != "" {
			fix += ", such as with: " + d.Opening
		}
		closes := map[bool]string{false: "may close", true: "closes"}[d.IsCertain]
		all = append(all, obstacle{
			fmt.Sprintf("%s %s port %s to %s, unlike %s: %s", host, closes, d.Of(), d.ShutOut, source, join(d.Blockers)),
			fix,
		})
	}
	if len(d.Unsure) > 0 {
		what := fmt.Sprintf("drover cannot tell whether %s lets %s reach port %s, and %s has other rules", source, d.Unsure, d.Of(), host)
		if d.Digest != nil {
			what = fmt.Sprintf("the rules of %s for port %s name too many addresses to be carried, and %s has others", source, d.Of(), host)
		}
		all = append(all, obstacle{what + ": " + join(d.Doubts), "give " + host + " the same rules for that port"})
	}
	if len(d.Detours) > 0 {
		all = append(all, obstacle{
			fmt.Sprintf("other ports lead to port %s, and the rules of %s and %s differ: %s", d.Of(), source, host, join(d.Detours)),
			"give both hosts the same rules for these ports",
		})
	}
	return all
}

func trialFindings(host string, trials []Trial) (all []workerapi.Finding) {
	for _, t := range trials {
		if t.Passed || slices.ContainsFunc(all, func(f workerapi.Finding) bool { return f.Decision == mayDiffer(t.Of()) }) {
			continue
		}
		all = append(all, refusal(host, mayDiffer(t.Of()),
			fmt.Sprintf("look on %s for other filters, such as with `tc filter show dev %s ingress` and `ip rule`", host, t.Link),
			"the rules seem to let %s reach port %s, but a probe from there by %s does not arrive", t.Client, t.Of(), t.Link))
	}
	return all
}

// problemsOf reports the obstacles that a workload has met on a host where it runs.
func problemsOf(spec workload.Spec, host string, differences []Difference) (all []reason.Reason) {
	var named []Port
	for _, d := range differences {
		if slices.Contains(spec.Accepted, hostDecides(host, d.Of())) {
			d.Unsure = nil
		}
		obstacles := obstaclesOf(d, "its former host", host)
		if len(obstacles) == 0 || slices.Contains(spec.Accepted, mayDiffer(d.Of())) || slices.Contains(named, d.Of()) {
			continue
		}
		o := obstacles[0]
		problem := reason.New(reason.ArrivalFaulty, "%s has arrived, but %s", spec.Name, o.what)
		if len(d.ShutOut) == 0 && len(d.Unsure) > 0 {
			problem.Text += "; drover keeps them out meanwhile"
			problem = problem.WithCommand("%s; then %s", o.fix, acceptCommand(spec, hostDecides(host, d.Of())))
		} else {
			problem = problem.WithCommand("%s; or, to accept that, %s", o.fix, acceptCommand(spec, mayDiffer(d.Of())))
		}
		all, named = append(all, problem), append(named, d.Of())
	}
	return all
}

func acceptCommand(spec workload.Spec, decision string) string {
	return spec.UpdateWith("--accept " + decision)
}

// describe returns the first of some closures in words. One names its address only if the port is closed otherwise at another.
func describe(closures []Closure) (all []workload.ClosedPort) {
	const most = 32
	for _, c := range closures {
		isAlike := slices.ContainsFunc(closures, func(o Closure) bool {
			return o.Of() == c.Of() && o.Address != c.Address && slices.Equal(o.Clients, c.Clients)
		})
		closed := workload.ClosedPort{Port: c.Of().String(), To: c.Clients.String()}
		if !isAlike && c.Address.IsValid() {
			closed.To += ", at " + c.Address.String()
		} else if !isAlike && c.Besides.IsValid() && c.Besides.Is6() == c.V6 {
			closed.To += ", at the host's addresses"
		}
		if len(all) < most && !slices.Contains(all, closed) {
			all = append(all, closed)
		}
	}
	return all
}
