package main

import (
	"errors"
	"os"
	"slices"
	"strconv"
	"strings"
	"time"

	"go.yaml.in/yaml/v4"

	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/workload"
)

// siteFile is a site's recovery plan as people write it.
type siteFile struct {
	Groups []siteGroup `yaml:"groups"`
}

type siteGroup struct {
	Name      string       `yaml:"name"`
	Workloads []siteMember `yaml:"workloads"`
	Within    planSpan     `yaml:"within"`
	OnFailure string       `yaml:"on_failure"`
}

// siteMember is a workload in a site's plan: a name, optionally with probes.
type siteMember struct {
	siteProbes
	line int
}

type siteProbes struct {
	Workload string `yaml:"workload"`
	TCP      string `yaml:"tcp"`
	HTTP     string `yaml:"http"`
	Command  string `yaml:"command"`
}

var memberKeys = []string{"workload", "tcp", "http", "command"}

func (m *siteMember) UnmarshalYAML(n *yaml.Node) error {
	m.line = n.Line
	if n.Kind != yaml.MappingNode {
		return n.Decode(&m.Workload)
	}
	for i := 0; i < len(n.Content); i += 2 { // the decoder is strict only about its own types
		if key := n.Content[i]; !slices.Contains(memberKeys, key.Value) {
			return &yaml.LoadErrors{Errors: []*yaml.LoadError{{Mark: yaml.Mark{Line: key.Line}, Message: "there is no key " + key.Value}}}
		}
	}
	return n.Decode(&m.siteProbes)
}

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
	var f siteFile
	if err := a.decodePlan(file, "recover", &f); err != nil {
		return nil, err
	}
	bad := func(err error) error {
		return errs.New(errs.Invalid, "plan %s: %w", file, err).
			WithNext("drover recover --help shows what a plan looks like")
	}
	if len(f.Groups) == 0 {
		return nil, bad(errs.New(errs.Invalid, "it has no groups"))
	}
	lines := map[string]int{}
	var groups []api.Group
	for i, in := range f.Groups {
		g := api.Group{Name: in.Name, Within: time.Duration(in.Within), OnFailure: word(in.OnFailure)}
		if g.Name == "" {
			g.Name = strconv.Itoa(i + 1)
		}
		for _, m := range in.Workloads {
			asked := m.probing()
			err := errors.Join(workload.ValidName("service", m.Workload), asked.Check())
			if first, twice := lines[m.Workload]; twice && err == nil {
				err = errs.New(errs.Invalid, "%s is in the plan already, in line %d", m.Workload, first)
			}
			if err != nil {
				return nil, bad(errs.New(errs.Invalid, "line %d: %w", m.line, err))
			}
			lines[m.Workload] = m.line
			g.Workloads = append(g.Workloads, api.GroupMember{Workload: m.Workload, Probes: asked.Probes})
		}
		groups = append(groups, g)
	}
	if err := api.CheckSite(groups); err != nil {
		return nil, bad(err)
	}
	return groups, nil
}

// probing returns the workload's probes, interpreted like the flags of drover drill.
func (p siteProbes) probing() api.Probing {
	given := func(text string) []string {
		return slices.DeleteFunc([]string{text}, func(s string) bool { return s == "" })
	}
	flags := probeFlags{tcp: given(p.TCP), http: given(p.HTTP), command: given(p.Command)}
	return flags.probing()
}
