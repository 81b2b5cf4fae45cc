package record

import (
	"fmt"
	"maps"
	"slices"

	"drover/coordinator/api"
	"drover/internal/errs"
)

// Label changes labels of hosts and workloads atomically.
type Label struct {
	api.LabelRequest
}

func (Label) kind() Type { return TypeLabel }

func (l Label) subject() string { return firstOf(slices.Concat(l.Hosts, l.Workloads)) }

// firstOf names a list in a few words.
func firstOf(names []string) string {
	switch len(names) {
	case 0:
		return ""
	case 1:
		return names[0]
	}
	return fmt.Sprintf("%s and %d more", names[0], len(names)-1)
}

func (l Label) apply(s *State, _ meta) error {
	if err := l.Check(); err != nil {
		return err
	}
	hosts, workloads := map[string]Host{}, []Workload{}
	for _, name := range l.Hosts {
		h, ok := s.Hosts[name]
		if !ok {
			return unknown("host", name)
		}
		h.Labels = h.Labels.With(l.Set, l.Remove...)
		if err := h.Labels.Check(); err != nil {
			return errs.New(errs.Invalid, "host %s: %w", name, err)
		}
		hosts[name] = h
	}
	for _, name := range l.Workloads {
		w, ok := s.Workloads[name]
		if !ok {
			return unknown("service", name)
		}
		w.Labels = w.Labels.With(l.Set, l.Remove...)
		if err := w.Labels.Check(); err != nil {
			return errs.New(errs.Invalid, "service %s: %w", name, err)
		}
		workloads = append(workloads, w)
	}
	maps.Copy(s.Hosts, hosts)
	for _, w := range workloads {
		s.put(w)
	}
	return nil
}
