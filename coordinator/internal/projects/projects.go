// Package projects keeps the members of a compose project's set in step with what compose does. Start with Projects.
package projects

import (
	"context"

	"drover/coordinator/api"
	"drover/coordinator/internal/base"
	"drover/coordinator/internal/discovery"
	"drover/coordinator/record"
	"drover/internal/model/labels"
)

// Projects is a leader's care for compose projects.
type Projects struct {
	Node      *base.Node
	Discovery *discovery.Discovery
}

// Join puts a container that has just been adopted into the set of its project, unless it was given another.
func (p *Projects) Join(ctx context.Context, w api.Workload) (api.Workload, error) {
	project := w.Status.ProjectName()
	if project == "" || w.Labels[api.SetLabel] != "" {
		return w, nil
	}
	set := labels.Set{api.SetLabel: p.Discovery.SetOfProject(project, w.Owner)}
	p.Node.Read(func(s *record.State) {
		for _, m := range s.SetOf(record.Workload{Labels: set}) {
			if m.Labels[api.ProjectLabel] == project {
				set[api.ProjectLabel] = project
			}
		}
	})
	w.Labels = w.Labels.With(set)
	return w, p.Node.Record(ctx, record.Label{LabelRequest: api.LabelRequest{Workloads: []string{w.Name}, Set: set}})
}
