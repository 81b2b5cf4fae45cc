package definition

import (
	"context"
	"fmt"
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

// Plan returns the steps that make the cluster match a file: for its groups, its workloads and then their protections.
// It changes nothing, and fails if it can tell that a step is impossible.
func Plan(ctx context.Context, c Cluster, f File) ([]Step, error) {
	p, err := readCluster(ctx, c)
	if err != nil {
		return nil, err
	}
	var steps []Step
	for _, g := range f.Groups {
		steps = append(steps, p.group(g))
	}
	for _, w := range f.Workloads {
		steps = append(steps, p.workload(w))
	}
	if err := p.checkNetworks(ctx, c, f); err != nil {
		return nil, err
	}
	for _, w := range f.Workloads {
		if w.Protection != nil {
			steps = append(steps, p.protection(w))
		}
	}
	if len(p.problems) > 0 {
		return nil, errs.New(errs.KindOf(p.first), "%s; nothing was changed", errs.List(p.problems)).WithNext("%s", errs.NextOf(p.first))
	}
	return steps, nil
}

// planner compares definitions with a cluster as it was at one moment.
type planner struct {
	hosts     map[string]string        // their names, by each spelling that was seen
	spell     func(text string) string // returns a host's name as the cluster has it
	addresses []string                 // of the hosts
	workloads map[string]api.Workload
	groups    map[string]api.GroupRules
	created   map[string]string // the hosts of new workloads; "" if the cluster chooses

	problems []string
	first    error
}

func readCluster(ctx context.Context, c Cluster) (*planner, error) {
	p := &planner{hosts: map[string]string{}, workloads: map[string]api.Workload{}, groups: map[string]api.GroupRules{}, created: map[string]string{}}
	p.spell = func(text string) string { return c.HostName(ctx, text) }
	hosts, err := c.Hosts(ctx)
	if err != nil {
		return nil, err
	}
	for _, h := range hosts {
		p.hosts[h.Name], p.addresses = h.Name, append(p.addresses, h.Address)
	}
	workloads, err := c.Workloads(ctx)
	if err != nil {
		return nil, err
	}
	for _, w := range workloads {
		p.workloads[w.Name] = w
	}
	groups, err := c.Groups(ctx)
	for _, g := range groups {
		p.groups[g.Name] = g.GroupRules
	}
	return p, err
}

// checkNetworks tries the file's addresses and ports, in its order, on a model of the record.
func (p *planner) checkNetworks(ctx context.Context, c Cluster, f File) error {
	if !slices.ContainsFunc(f.Workloads, func(w Workload) bool { return w.Spec.Network != "" }) {
		return nil
	}
	model := record.New()
	networks, err := c.Networks(ctx)
	for _, n := range networks {
		model.Routing.Networks = append(model.Routing.Networks, n.Network)
	}
	for name, w := range p.workloads {
		model.Workloads[name] = record.Workload{Name: name, Spec: w.Spec}
	}
	for _, at := range p.addresses {
		model.Hosts[at] = record.Host{Address: at}
	}
	for _, w := range f.Workloads {
		spec := w.Spec.Addressed(p.workloads[w.Spec.Name].Spec)
		if refusal := model.MayRoute(spec); refusal != nil {
			p.refuse(w, refusal)
		}
		model.Workloads[spec.Name] = record.Workload{Name: spec.Name, Spec: spec}
	}
	return err
}

func (p *planner) refuse(w Workload, err error) {
	if p.first == nil {
		p.first = err
	}
	p.problems = append(p.problems, fmt.Sprintf("line %d: %v", w.Line, err))
}

// host returns the name of a host that must exist.
func (p *planner) host(w Workload, text string) string {
	if p.hosts[text] == "" {
		p.hosts[text] = p.hosts[p.spell(text)]
	}
	if p.hosts[text] == "" {
		p.refuse(w, errs.New(errs.NotFound, "no host is called %.100q", text).WithCode(errs.NoSuchHost).WithNext("drover list hosts"))
	}
	return p.hosts[text]
}

func (p *planner) group(g Group) Step {
	s := Step{planned: Outcome{Kind: "group", Name: g.Name, Result: Unchanged}}
	have, exists := p.groups[g.Name]
	if have == g.GroupRules {
		return s
	}
	if !exists {
		s.planned.Result = Created
	}
	s.change(compare("", groupSettings(have), groupSettings(g.GroupRules)), func(ctx context.Context, c Cluster, out *Outcome) error {
		set, err := c.SetGroup(ctx, g.change())
		for _, why := range set.Reasons { // such as a label that no host has
			out.Notes = append(out.Notes, why.Text)
		}
		return err
	})
	return s
}

func (p *planner) workload(w Workload) Step {
	have, exists := p.workloads[w.Spec.Name]
	want := w.Spec
	var missing []string
	if want.Env, missing = w.envFor(have.Spec.Env); len(missing) > 0 {
		p.refuse(w, errs.New(errs.Invalid, "%s has no value to keep for %s", want.Name, errs.List(missing)).WithNext("give the values with env or env_file"))
	}
	if !w.HasAccepted {
		want.Accepted = have.Spec.Accepted
	}
	if !exists {
		return p.create(w, want)
	}
	if !w.HasJobs {
		want.Jobs = have.Spec.Jobs
	}
	if !w.HasVolumes {
		want.Volumes = have.Spec.Named()
	}
	for _, dir := range dropped(have.Spec.Named(), want.Volumes) {
		p.refuse(w, errs.New(errs.Conflict, "%s has the volume %s, which the file lacks: moves and restore points would leave its files behind", have.Name, dir).
			WithNext("add it to the file; or, if that is what you want, drover update %s --remove-volume %s", have.Name, workload.ShellWord(dir)))
	}
	s, err := Update(have, want)
	if err != nil {
		p.refuse(w, err)
	}
	relabel(&s, w, have)
	regroup(&s, w, have)
	if have.Status.State == workload.Lost {
		s.planned.Notes = []string{fmt.Sprintf("it is lost, and stays so; drover show %s says what helps", have.Name)}
	} else if Ended(have) {
		s.planned.Notes = []string{fmt.Sprintf("it has ended, and stays so; drover start %s starts it", have.Name)}
	}
	return s
}

func (p *planner) create(w Workload, spec workload.Spec) Step {
	req := api.RunRequest{Spec: spec, Labels: w.Labels.With(nil)}
	switch {
	case spec.Find.Pid != 0:
		p.refuse(w, errs.New(errs.Invalid, "%s does not exist, and pid %d may be another process by now", spec.Name, spec.Find.Pid).
			WithNext("drover adopt %s --pid PID --host HOST", spec.Name))
	case w.Host != "":
		req.Host = p.host(w, w.Host)
	case !spec.Traits().Sandboxed:
		p.refuse(w, errs.New(errs.Invalid, "%s is to be adopted, and has no host", spec.Name).WithNext("name the host on which it runs"))
	}
	var member settings
	if w.Group != nil {
		req.Group = *w.Group
		member.text("group", req.Group)
	}
	p.created[spec.Name] = req.Host
	s := Step{planned: Outcome{Kind: "workload", Name: spec.Name, Host: req.Host, Result: Created}}
	nothing := defaults(!spec.Traits().Sandboxed, "")
	changes := slices.Concat(Differences(nothing, spec), compare("label ", nil, labelSettings(w.Labels)), compare("", nil, member))
	s.change(changes, func(ctx context.Context, c Cluster, out *Outcome) error {
		made, err := c.Run(ctx, req)
		if errs.Has(err, errs.EarlierData) { // a file in git must not hold a wish to start on nothing
			return errs.New(errs.KindOf(err), "%w", err).WithNext("name that host in the file; or start it once by hand, with --fresh")
		}
		if err != nil {
			return err
		}
		if out.Host, out.Notes = made.Owner, made.Status.Notes; made.Status.State == workload.Exited {
			out.Notes = append(out.Notes, fmt.Sprintf("it has ended at once; drover logs %s shows its output", spec.Name))
		}
		return nil
	})
	return s
}

func relabel(s *Step, w Workload, have api.Workload) {
	if host := have.Labels[api.HostAddressLabel]; host != "" && w.Labels != nil { // it is a fact about the address, not a setting
		w.Labels = w.Labels.With(map[string]string{api.HostAddressLabel: host})
	}
	changes := compare("label ", labelSettings(have.Labels), labelSettings(w.Labels))
	if w.Labels == nil || len(changes) == 0 {
		return
	}
	req := api.LabelRequest{Workloads: []string{have.Name}, Set: w.Labels}
	for key := range have.Labels {
		if _, stays := w.Labels[key]; !stays {
			req.Remove = append(req.Remove, key)
		}
	}
	s.change(changes, func(ctx context.Context, c Cluster, _ *Outcome) error { return c.Label(ctx, req) })
}

func regroup(s *Step, w Workload, have api.Workload) {
	if w.Group == nil || *w.Group == have.Group {
		return
	}
	var from, to settings
	from.text("group", have.Group)
	to.text("group", *w.Group)
	s.change(compare("", from, to), func(ctx context.Context, c Cluster, _ *Outcome) (err error) {
		if have.Group != "" {
			_, err = c.SetGroup(ctx, api.GroupChange{Name: have.Group, Remove: []string{have.Name}})
		}
		if err == nil && *w.Group != "" {
			_, err = c.SetGroup(ctx, api.GroupChange{Name: *w.Group, Add: []string{have.Name}})
		}
		return err
	})
}

func (p *planner) protection(w Workload) Step {
	name, want := w.Spec.Name, *w.Protection
	have := p.workloads[name].Protection
	s := Step{planned: Outcome{Kind: "protection", Name: name, Result: Unchanged}}
	if have != nil && have.Same(want) {
		return s
	}
	for _, host := range want.To {
		p.host(w, host)
	}
	if ended := p.checkTogether(w); len(ended) > 0 {
		s.planned.Result = Skipped
		s.planned.Notes = []string{"apply the file again when this runs: " + strings.Join(ended, ", ")}
		return s
	}
	if have == nil {
		s.planned.Result = Created
	}
	s.change(compare("", protectionSettings(have), protectionSettings(&want)), func(ctx context.Context, c Cluster, _ *Outcome) error {
		_, err := c.Protect(ctx, name, want)
		return err
	})
	return s
}

// checkTogether refuses a protection whose workloads are unknown or will be on different hosts. It returns those that
// have ended, and so cannot be protected now.
func (p *planner) checkTogether(w Workload) (ended []string) {
	hosts := map[string]bool{}
	for _, name := range w.together() {
		host, isNew := p.created[name]
		switch there, exists := p.workloads[name]; {
		case isNew:
			hosts[host] = true
		case !exists:
			p.refuse(w, errs.New(errs.NotFound, "no service is called %q", name).WithNext("drover list"))
		case Ended(there):
			ended = append(ended, name)
		default:
			hosts[there.Owner] = true
		}
	}
	if len(w.Protection.With) > 0 && (len(hosts) > 1 || hosts[""]) {
		p.refuse(w, errs.New(errs.Refused, "%s can be protected together only on one host", strings.Join(w.together(), ", ")).
			WithNext("give new ones the same host, and move the others there"))
	}
	return ended
}
