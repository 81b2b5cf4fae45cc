package coordinator

import (
	"net/netip"
	"reflect"
	"slices"
	"strings"

	"drover/coordinator/api"
	"drover/internal/model/labels"
	"drover/internal/model/workload"
)

// allowedFields returns the fields of a struct that the role may set. None of them may make a host run anything, or
// reach a file outside the pod: Probes are only recognised and answered, and a worker looks Copies up in the pod's volumes.
func allowedFields(v any) []string {
	switch v.(type) {
	case api.ExamineRequest:
		return []string{"Spec", "Host", "Target"}
	case api.RunRequest:
		return []string{"Spec", "Host", "Labels"}
	case api.MigrateRequest:
		return []string{"Workload", "To", "Set"}
	case api.SetRequest:
		return []string{"With"}
	case workload.Spec:
		return []string{"Name", "Kind", "Find", "FindVolumes", "ResetConnections", "Pod"}
	case workload.Find:
		return []string{"Container"}
	case workload.Pod:
		return []string{"Next", "NextIPs", "First", "Claims", "Copies", "Relay", "Probes"}
	case workload.PodCopy:
		return []string{"Volume", "From", "To"}
	case workload.Probes:
		return []string{"Ports", "Paths", "Commands"}
	}
	return nil
}

// checkFields refuses a request that sets a field outside allowedFields, at any depth.
func checkFields(request any) error {
	v := reflect.Indirect(reflect.ValueOf(request))
	if v.Kind() == reflect.Slice {
		for i := range v.Len() {
			if err := checkFields(v.Index(i).Interface()); err != nil {
				return err
			}
		}
	}
	if v.Kind() != reflect.Struct || v.Type() == reflect.TypeFor[netip.Addr]() {
		return nil
	}
	for field, value := range v.Fields() {
		if value.IsZero() {
			continue
		}
		if !slices.Contains(allowedFields(v.Interface()), field.Name) {
			return forbidden("set " + v.Type().Name() + "." + field.Name)
		}
		if err := checkFields(value.Interface()); err != nil {
			return err
		}
	}
	return nil
}

// checkSpec refuses a spec unless it is a valid one of a pod's container.
func checkSpec(s workload.Spec) error {
	if uid, _ := s.PodContainer(); uid == "" {
		return forbidden("adopt anything but the containers of pods")
	}
	return s.Validate()
}

// checkLabels refuses labels outside drover-kube's prefix. Others could put a workload into a set or a selection.
func checkLabels(all labels.Set) error {
	for key := range all {
		if !strings.HasPrefix(key, "kubernetes/") {
			return forbidden("set the label " + key)
		}
	}
	return nil
}
