package definition

import (
	"cmp"
	"fmt"
	"maps"
	"regexp"
	"slices"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"drover/coordinator/api"
	"drover/internal/model/labels"
	"drover/internal/model/lease"
	"drover/internal/model/retention"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

var definitionKey = regexp.MustCompile(`(?m)^(workloads|services|groups|api[vV]ersion) *:`)

var unitSection = regexp.MustCompile(`(?m)^\[Service\]`)

// Is reports whether a text is meant as definitions, and not as a plan of migrations.
func Is(text []byte) bool {
	var doc yaml.Node
	if yaml.Unmarshal(text, &doc) != nil || len(doc.Content) == 0 || doc.Content[0].Kind != yaml.MappingNode {
		return definitionKey.Match(text) || unitSection.Match(text)
	}
	for i, n := range doc.Content[0].Content {
		if i%2 == 0 && definitionKey.MatchString(strings.ToLower(n.Value)+":") {
			return true
		}
	}
	return false
}

// Read reads and validates definitions. Its error lists every problem that needs no cluster to be seen.
func Read(name string, text []byte, secrets Secrets) (File, error) {
	r := reader{secrets: secrets, envFiles: map[string][]string{}, warned: map[string]bool{}}
	r.Synonyms, r.Foreign = otherKeys, foreignKeys
	parsed := r.Document(text, "the file", YAMLKeys{"groups": r.groups, "workloads": r.workloads})
	switch {
	case !parsed && unitSection.Match(text):
		r.Problems = []string{"this is a unit of systemd: start it on a host, and then run drover adopt --all"}
	case len(r.Problems) == 0:
		r.Problems = r.file.contradictions()
	}
	if err := r.Err(name, "apply"); err != nil {
		return File{}, err
	}
	return r.file, nil
}

// reader builds a File.
type reader struct {
	YAMLReader
	file     File
	secrets  Secrets
	envFiles map[string][]string // those read so far, by path
	warned   map[string]bool
}

// warn notes a warning at the first line that has it. It ignores "".
func (r *reader) warn(n *yaml.Node, text string) {
	if text != "" && !r.warned[text] {
		r.warned[text] = true
		r.file.Warnings = append(r.file.Warnings, fmt.Sprintf("line %d: %s", n.Line, text))
	}
}

func (r *reader) groups(n *yaml.Node) {
	for _, item := range r.List(n) {
		var g Group
		r.Fields(item, "a group", YAMLKeys{
			"name": func(n *yaml.Node) { g.Name = r.Word(n) },
			"apart": func(n *yaml.Node) {
				if g.Apart = r.Word(n); g.Apart == "none" {
					g.Apart = ""
				}
			},
			"moving": func(n *yaml.Node) {
				if r.Keyword(n) != "none" {
					g.Moving = r.Count(n)
				}
			},
		})
		r.Check(item, g.change().Check())
		r.file.Groups = append(r.file.Groups, g)
	}
}

func (g Group) change() api.GroupChange {
	return api.GroupChange{Name: g.Name, Apart: &g.Apart, Moving: &g.Moving}
}

// workloads reads a list of definitions, or a mapping from names to definitions, as compose has.
func (r *reader) workloads(n *yaml.Node) {
	var items []YAMLPair
	if n = r.Resolve(n); n.Kind == yaml.MappingNode {
		items = r.Pairs(n, "services")
	}
	isName := func(p YAMLPair) bool { return p.Key == "name" && r.Resolve(p.Value).Kind == yaml.ScalarNode }
	if n.Kind != yaml.MappingNode || slices.ContainsFunc(items, isName) { // a list of one needs no brackets
		items = nil
		for _, item := range r.List(n) {
			items = append(items, YAMLPair{Value: item})
		}
	}
	if len(items) > MaxWorkloads {
		r.Fail(n, "%d services are too many for one file: at most %d", len(items), MaxWorkloads)
		return
	}
	for _, item := range items {
		r.file.Workloads = append(r.file.Workloads, r.workload(item.Key, item.Value))
	}
}

// sandboxKeys are the keys that make no sense for an adopted tree.
var sandboxKeys = []string{
	"command", "rootfs", "user", "dir", "env", "env_file", "env_keep", "restart", "limits", "gateway", "tmp", "run", "init", "io_uring",
	"resources", "memory", "mem_limit", "MemoryMax", "cpu", "pids", "cpu_weight",
}

// workload reads a definition. name is its key in a mapping, or "".
func (r *reader) workload(name string, at *yaml.Node) Workload {
	w, before := Workload{Line: at.Line}, len(r.Problems)
	s := &w.Spec
	var volumes []*yaml.Node
	var env environment
	limits := r.limitReaders(&s.Limits)
	readLimits := func(n *yaml.Node) { r.Fields(n, "limits", limits) }
	known := YAMLKeys{
		"name":              func(n *yaml.Node) { s.Name = r.Word(n) },
		"host":              func(n *yaml.Node) { w.Host = r.Word(n) },
		"command":           func(n *yaml.Node) { s.Command = r.command(n) },
		"rootfs":            func(n *yaml.Node) { s.Rootfs = Directory(r.Word(n)) },
		"unit":              func(n *yaml.Node) { s.Find.Unit = r.Word(n) },
		"container":         func(n *yaml.Node) { s.Find.Container = r.Word(n) },
		"cgroup":            func(n *yaml.Node) { s.Find.Cgroup = r.Word(n) },
		"pid":               func(n *yaml.Node) { s.Find.Pid = r.Count(n) },
		"user":              func(n *yaml.Node) { s.User = r.Word(n) },
		"dir":               func(n *yaml.Node) { s.Dir = Directory(r.Word(n)) },
		"env":               func(n *yaml.Node) { env.vars = n },
		"env_file":          func(n *yaml.Node) { env.files = r.List(n) },
		"env_keep":          func(n *yaml.Node) { w.KeepEnv = r.Words(n) },
		"restart":           func(n *yaml.Node) { s.Restart = r.restart(n) },
		"limits":            readLimits,
		"resources":         func(n *yaml.Node) { r.Fields(n, "resources", YAMLKeys{"limits": readLimits}) },
		"address":           func(n *yaml.Node) { s.Address = r.Word(n) },
		"network":           func(n *yaml.Node) { s.Network = r.Word(n) },
		"publish":           func(n *yaml.Node) { s.Publish = r.ports(n) },
		"gateway":           func(n *yaml.Node) { s.Gateway = r.Word(n) },
		"link":              func(n *yaml.Node) { s.Link = r.Word(n) },
		"volumes":           func(n *yaml.Node) { volumes = r.List(n) },
		"jobs":              func(n *yaml.Node) { s.Jobs = r.Words(n) },
		"accept":            func(n *yaml.Node) { *s, w.HasAccepted = s.WithDecisions(r.Words(n), nil), true },
		"find_volumes":      func(n *yaml.Node) { s.FindVolumes = r.Flag(n) },
		"reset_connections": func(n *yaml.Node) { s.ResetConnections = r.Flag(n) },
		"fallback":          func(n *yaml.Node) { s.Fallback = r.fallback(n) },
		"tmp":               func(n *yaml.Node) { s.Tmp = workload.Whose(r.Keyword(n)) },
		"run":               func(n *yaml.Node) { s.Run = workload.Whose(r.Keyword(n)) },
		"init":              func(n *yaml.Node) { s.Init = r.Flag(n) },
		"io_uring":          func(n *yaml.Node) { s.NoIOUring = !r.Flag(n) },
		"labels":            func(n *yaml.Node) { w.Labels = r.labels(n) },
		"group":             func(n *yaml.Node) { w.Group = new(r.Word(n)) },
		"protect":           func(n *yaml.Node) { w.Protection = r.protection(n) },
	}
	maps.Copy(known, limits)
	given := r.Fields(at, "a service", known)
	if s.Name = cmp.Or(s.Name, name); name != "" && s.Name != name {
		r.Fail(at, "a service has two names, %.100s and %.100s", name, s.Name)
	}
	if key, written := given["group"]; written && key == nil {
		w.Group = new("")
	}
	*s = s.Addressed(workload.Spec{})
	adopted := s.Find != (workload.Find{})
	fillDefaults(s, defaults(adopted, s.Rootfs), given)
	w.HasVolumes, w.HasJobs = given["volumes"] != nil, given["jobs"] != nil
	for _, n := range volumes {
		v, err := ParseVolume(r.Word(n), !adopted)
		r.Check(n, err)
		s.Volumes = append(s.Volumes, v)
	}
	s.Env, w.HasEnv = r.environment(env), given["env"] != nil || given["env_file"] != nil || given["env_keep"] != nil
	for _, key := range sandboxKeys {
		if adopted && given[key] != nil {
			r.Fail(given[key], "%s is adopted, so drover cannot set its %s", s.Name, key)
		}
	}
	switch {
	case len(r.Problems) > before: // more would only follow from those
	case s.Name == "":
		r.Fail(at, "a service has no name")
	case !adopted && len(s.Command) == 0 && s.Rootfs == "":
		r.Fail(at, "%.100s needs a command, or a unit, container or cgroup to adopt", s.Name)
	case len(s.Publish) > 0 && s.Network == "":
		r.Fail(given["publish"], "ports are published only from a cluster network: add the key network, or give it an address and leave the ports out")
	default:
		r.Check(at, s.Validate())
	}
	if w.Group != nil && *w.Group != "" {
		r.Check(given["group"], workload.ValidName("group", *w.Group))
	}
	return w
}

// fillDefaults sets the fields of s whose keys are not given.
func fillDefaults(s *workload.Spec, d workload.Spec, given map[string]*yaml.Node) {
	s.Kind = d.Kind
	for key, fill := range map[string]func(){
		"find_volumes": func() { s.FindVolumes = d.FindVolumes },
		"tmp":          func() { s.Tmp = d.Tmp },
		"run":          func() { s.Run = d.Run },
		"init":         func() { s.Init = d.Init },
		"io_uring":     func() { s.NoIOUring = d.NoIOUring },
	} {
		if given[key] == nil {
			fill()
		}
	}
}

// command reads a list of arguments, or a line that a shell would only split at its spaces.
func (r *reader) command(n *yaml.Node) (argv []string) {
	if n = r.Resolve(n); n.Kind == yaml.ScalarNode {
		if strings.ContainsAny(strings.TrimSpace(n.Value), "|&;<>()$`\\\"'“”‘’*?[#~{\n") {
			r.Fail(n, `no shell reads a command: write its arguments as a list, such as [sh, -c, "…"]`)
		}
		return strings.Fields(n.Value)
	}
	for _, item := range r.List(n) {
		if blankYAML(item) {
			r.Fail(item, `an argument is missing; an empty one is written ""`)
		}
		argv = append(argv, r.Text(item))
	}
	return argv
}

func (r *reader) restart(n *yaml.Node) workload.Restart {
	text := r.Keyword(n)
	if text == "false" { // what tools for YAML 1.1 make of no
		return ""
	}
	policy, err := workload.ParseRestart(text)
	r.Check(n, err)
	return policy
}

func (r *reader) fallback(n *yaml.Node) workload.Fallback {
	fallback, err := workload.ParseFallback(r.Keyword(n))
	r.Check(n, err)
	return fallback
}

func (r *reader) ports(n *yaml.Node) (all []workload.Port) {
	for _, item := range r.List(n) {
		before := len(r.Problems)
		p, err := workload.ParsePort(r.Word(item))
		if len(r.Problems) == before {
			r.Check(item, err)
		}
		all = append(all, p)
	}
	return all
}

// labels reads a mapping, or a list of KEY=VALUE.
func (r *reader) labels(n *yaml.Node) labels.Set {
	set := labels.Set{}
	if n = r.Resolve(n); n.Kind == yaml.MappingNode {
		for _, p := range r.Pairs(n, "labels") {
			set[p.Key] = r.Word(p.Value)
		}
	} else {
		for _, item := range r.List(n) {
			key, value, _ := strings.Cut(r.Word(item), "=")
			if _, twice := set[key]; twice {
				r.Fail(item, "label %.100q is given twice", key)
			}
			set[key] = value
		}
	}
	r.Check(n, set.Check())
	return set
}

func (r *reader) protection(at *yaml.Node) *api.Protection {
	p, auto, length, before := api.Protection{Every: time.Minute, Copies: 1}, false, lease.Default, len(r.Problems)
	if on, ok := Booleans[strings.ToLower(r.Resolve(at).Value)]; on {
		return &p
	} else if ok {
		r.warn(at, "protect: false ends no protection that exists; drover unprotect NAME does")
		return nil
	}
	offsite := workerapi.DefaultOffsite()
	given := r.Fields(at, "protect", YAMLKeys{
		"every":         func(n *yaml.Node) { p.Every = r.Duration(n) },
		"keep":          func(n *yaml.Node) { p.Keep = r.rule(n) },
		"offsite":       func(n *yaml.Node) { offsite.Target = r.Word(n) },
		"offsite_every": func(n *yaml.Node) { offsite.Every = r.Duration(n) },
		"offsite_keep":  func(n *yaml.Node) { offsite.Keep = r.rule(n) },
		"to":            func(n *yaml.Node) { p.To = r.Words(n) },
		"copies":        func(n *yaml.Node) { p.Copies = r.Count(n) },
		"with":          func(n *yaml.Node) { p.With = r.Words(n) },
		"hold_output":   func(n *yaml.Node) { p.HoldOutput = r.Flag(n) },
		"auto":          func(n *yaml.Node) { auto = r.Flag(n) },
		"lease":         func(n *yaml.Node) { length = r.Duration(n) },
		"or_files_only": func(n *yaml.Node) { p.OrFilesOnly = r.Flag(n) },
		"probes":        func(n *yaml.Node) { p.Probes = r.probes(n) },
		"within":        func(n *yaml.Node) { p.Within = r.Duration(n) },
	})
	if len(p.To) == 1 && p.To[0] == "anywhere" {
		p.To = nil
	}
	if offsite.Target != "" && offsite.Target != "none" {
		p.Offsite = &offsite
	} else if n := cmp.Or(given["offsite_every"], given["offsite_keep"]); n != nil {
		r.Fail(n, "offsite_every and offsite_keep need a target in offsite")
	}
	if auto {
		p.Lease = length
	} else if given["lease"] != nil {
		r.Fail(given["lease"], "lease needs auto: true")
	}
	if len(r.Problems) == before {
		r.Check(at, lease.Check(length))
	}
	if len(r.Problems) == before {
		r.Check(at, p.Check())
	}
	return &p
}

func (r *reader) rule(n *yaml.Node) retention.Rule {
	rule, err := retention.Parse(strings.Join(r.Words(n), ","))
	r.Check(n, err)
	return rule
}

func (r *reader) probes(n *yaml.Node) (all []workerapi.Probe) {
	for _, item := range r.List(n) {
		var p workerapi.Probe
		r.Fields(item, "a probe", YAMLKeys{
			"tcp":     func(n *yaml.Node) { p.TCP = r.Word(n) },
			"http":    func(n *yaml.Node) { p.HTTP = strings.TrimPrefix(r.Word(n), "http://") },
			"command": func(n *yaml.Node) { p.Command = r.command(n) },
		})
		all = append(all, p)
	}
	return all
}
