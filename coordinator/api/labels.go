package api

import (
	"drover/internal/errs"
	"drover/internal/model/labels"
)

// LabelRequest changes labels of hosts and workloads. Labels that it does not name stay.
type LabelRequest struct {
	Hosts     []string   `json:"hosts,omitempty"`
	Workloads []string   `json:"workloads,omitempty"`
	Set       labels.Set `json:"set,omitempty"`
	Remove    []string   `json:"remove,omitempty"` // keys
}

// Check validates the request.
func (r LabelRequest) Check() error {
	switch {
	case len(r.Hosts)+len(r.Workloads) == 0:
		return errs.New(errs.Invalid, "no host or service is named")
	case len(r.Set)+len(r.Remove) == 0:
		return errs.New(errs.Invalid, "no label is set or removed")
	}
	for _, key := range r.Remove {
		if err := labels.CheckKey(key); err != nil {
			return err
		}
		if _, both := r.Set[key]; both {
			return errs.New(errs.Invalid, "label %s is both set and removed", key)
		}
	}
	return r.Set.Check()
}
