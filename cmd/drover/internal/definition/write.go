package definition

import (
	"fmt"
	"io"
	"slices"

	"drover/coordinator/api"
)

// Write writes the definitions of workloads, and the rules of those groups that they are in. Without values, it names
// the variables of their environments under env_keep.
func Write(w io.Writer, workloads []api.Workload, groups []api.WorkloadGroup, values bool) {
	// Kubernetes defines the containers of pods.
	workloads = slices.DeleteFunc(slices.Clone(workloads), func(l api.Workload) bool { return l.Spec.Traits().Transient })
	used := map[string]bool{}
	for _, l := range workloads {
		used[l.Group] = true
	}
	groups = slices.DeleteFunc(slices.Clone(groups), func(g api.WorkloadGroup) bool { return !used[g.Name] || g.GroupRules == api.GroupRules{} })
	if len(groups) > 0 {
		fmt.Fprintln(w, "groups:")
	}
	for _, g := range groups {
		fmt.Fprintf(w, "  - %s\n", append(settings{{"name", scalar(g.Name)}}, groupSettings(g.GroupRules)...).flow())
	}
	if len(workloads) == 0 {
		fmt.Fprintln(w, "workloads: []")
		return
	}
	fmt.Fprintln(w, "workloads:")
	for _, l := range workloads {
		writeWorkload(w, l, values)
	}
}

func writeWorkload(w io.Writer, l api.Workload, values bool) {
	var s, env settings
	s.text("host", l.Owner)
	s = append(s, specSettings(l.Spec)...)
	s.list("volumes", volumeTexts(l.Spec))
	s.add("labels", labelSettings(l.Labels).flow(), "{}")
	s.text("group", l.Group)
	var keys []string
	for _, v := range LastOfEach(l.Spec.Env) {
		if key := KeyOf(v); values {
			env = append(env, setting{scalar(key), scalar(v[len(key)+1:])})
		} else {
			keys = append(keys, key)
		}
	}
	s.list("env_keep", keys)
	fmt.Fprintf(w, "  - name: %s\n", scalar(l.Name))
	for _, one := range s {
		fmt.Fprintf(w, "    %s: %s\n", one.key, one.value)
	}
	writeBlock(w, "env", env)
	writeBlock(w, "protect", protectionSettings(l.Protection))
}

func writeBlock(w io.Writer, key string, s settings) {
	if len(s) > 0 {
		fmt.Fprintf(w, "    %s:\n", key)
	}
	for _, one := range s {
		fmt.Fprintf(w, "      %s: %s\n", one.key, one.value)
	}
}
