package main

import (
	"cmp"
	"os"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v4"

	"drover/cmd/drover/internal/definition"
	"drover/coordinator/api"
	"drover/internal/model/workload"
)

// isPlan reports whether an argument names a plan file. Workload names contain no dot or slash. set/NAME is a set,
// unless there is such a file.
func isPlan(arg string) bool {
	if _, err := os.Stat(arg); err != nil {
		arg = strings.TrimPrefix(arg, "set/")
	}
	return arg == "-" || strings.ContainsAny(arg, "./")
}

// readSite reads a site's recovery plan.
func (a *app) readSite(file string) ([]api.Group, error) {
	text, err := a.planText(file, "recover")
	if err != nil {
		return nil, err
	}
	r := siteReader{lines: map[string]int{}}
	r.Document(text, "a site's plan", definition.YAMLKeys{"groups": r.readGroups})
	switch err := api.CheckSite(r.groups); {
	case len(r.Problems) > 0:
	case len(r.groups) == 0:
		r.Problems = []string{"it has no groups"}
	case err != nil:
		r.Problems = []string{err.Error()}
	}
	return r.groups, r.Err("plan "+file, "recover")
}

type siteReader struct {
	planReader
	groups []api.Group
	lines  map[string]int // by workload
}

func (r *siteReader) readGroups(list *yaml.Node) {
	for i, at := range r.List(list) {
		var g api.Group
		before := len(r.Problems)
		r.Fields(at, "a group", definition.YAMLKeys{
			"name":       func(n *yaml.Node) { g.Name = r.Word(n) },
			"workloads":  func(n *yaml.Node) { g.Workloads = r.members(n) },
			"within":     func(n *yaml.Node) { g.Within = r.span(n) },
			"on_failure": func(n *yaml.Node) { g.OnFailure = r.Keyword(n) },
		})
		g.Name = cmp.Or(g.Name, strconv.Itoa(i+1))
		if len(r.Problems) == before {
			r.Check(at, api.CheckSite([]api.Group{g}))
		}
		r.groups = append(r.groups, g)
	}
}

// members reads workloads: each is a name, or a mapping with probes as the flags of drover drill take them.
func (r *siteReader) members(list *yaml.Node) (all []api.GroupMember) {
	for _, at := range r.List(list) {
		var name string
		var flags probeFlags
		before := len(r.Problems)
		if r.Resolve(at).Kind == yaml.MappingNode {
			r.Fields(at, "a service", definition.YAMLKeys{
				"workload": func(n *yaml.Node) { name = r.Word(n) },
				"tcp":      func(n *yaml.Node) { flags.tcp = r.probe(n) },
				"http":     func(n *yaml.Node) { flags.http = r.probe(n) },
				"command":  func(n *yaml.Node) { flags.command = r.probe(n) },
			})
		} else {
			name = r.Word(at)
		}
		asked := flags.probing()
		if len(r.Problems) == before {
			r.Check(at, cmp.Or(workload.ValidName("service", name), asked.Check()))
		}
		if first, twice := r.lines[name]; twice && len(r.Problems) == before {
			r.Fail(at, "%s is in the plan already, in line %d", name, first)
		}
		r.lines[name] = at.Line
		all = append(all, api.GroupMember{Workload: name, Probes: asked.Probes})
	}
	return all
}

// probe returns the one value of a probe's flag, or none for "".
func (r *siteReader) probe(n *yaml.Node) []string {
	if text := r.Word(n); text != "" {
		return []string{text}
	}
	return nil
}
