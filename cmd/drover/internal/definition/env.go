package definition

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"
)

// Secrets are the sources of the values that a file does not hold itself.
type Secrets struct {
	Lookup func(key string) (value string, set bool) // in the caller's environment
	File   func(path string) ([]string, error)       // returns KEY=value lines
}

// environment is what a definition says about its variables.
type environment struct {
	files []*yaml.Node
	vars  *yaml.Node
}

// environment returns the variables of the files and then of env, each once. No problem quotes a value.
func (r *reader) environment(e environment) (all []string) {
	for _, n := range e.files {
		path := r.Word(n)
		vars, read := r.envFiles[path]
		if !read {
			var err error
			vars, err = r.secrets.File(path)
			r.Check(n, err)
			r.envFiles[path] = vars
		}
		for _, v := range vars {
			if !r.Spend(len(v)) {
				return nil
			}
		}
		all = append(all, vars...)
	}
	if e.vars != nil {
		all = append(all, r.variables(r.Resolve(e.vars))...)
	}
	return LastOfEach(all)
}

// variables reads a mapping, or a list of KEY=value. A key without a value is taken from the caller's environment. An
// item may also have the keys name and value, as in Kubernetes, where no value is an empty one.
func (r *reader) variables(n *yaml.Node) (all []string) {
	add := func(at *yaml.Node, key, value string, set bool) {
		if key == "" || strings.ContainsAny(key, "= \t\n\x00") {
			r.Fail(at, "a variable's name is empty, or has = or a space in it")
			return
		}
		if !set {
			if value, set = r.secrets.Lookup(key); !set {
				r.Fail(at, "%.100s has no value here, and is not set in your environment", key)
			}
		}
		if r.Spend(len(value)) {
			all = append(all, key+"="+value)
		}
	}
	if n.Kind == yaml.MappingNode {
		for _, p := range r.Pairs(n, "env") {
			value := r.Resolve(p.Value)
			add(p.At, p.Key, r.Text(value), !blankYAML(value))
		}
		return all
	}
	for _, item := range r.List(n) {
		if r.Resolve(item).Kind == yaml.MappingNode && hasName(r.Resolve(item)) {
			var key, value string
			r.Fields(item, "a variable", YAMLKeys{
				"name":  func(n *yaml.Node) { key = r.Word(n) },
				"value": func(n *yaml.Node) { value = r.Text(n) },
			})
			add(item, key, value, true)
			continue
		}
		key, value, set := strings.Cut(r.Text(item), "=")
		add(item, key, value, set)
	}
	return all
}

// hasName tells Kubernetes' form from KEY=value with a colon in it, which YAML also reads as a mapping, and whose key
// must not be quoted in a message.
func hasName(item *yaml.Node) bool {
	for i := 0; i < len(item.Content); i += 2 {
		if item.Content[i].Value == "name" {
			return true
		}
	}
	return false
}

// LastOfEach keeps the last setting of each variable, in order of first appearance.
func LastOfEach(all []string) (out []string) {
	at := map[string]int{}
	for _, v := range all {
		if i, seen := at[KeyOf(v)]; seen {
			out[i] = v
			continue
		}
		at[KeyOf(v)] = len(out)
		out = append(out, v)
	}
	return out
}

// KeyOf returns the KEY of KEY=value.
func KeyOf(variable string) string {
	key, _, _ := strings.Cut(variable, "=")
	return key
}

// byKey returns KEY=value by KEY.
func byKey(env []string) map[string]string {
	all := make(map[string]string, len(env))
	for _, v := range env {
		all[KeyOf(v)] = v
	}
	return all
}

// envFor returns the environment that w defines for a workload that has the variables have, and the keys of KeepEnv
// that have no value.
func (w Workload) envFor(have []string) (env, missing []string) {
	if !w.HasEnv {
		return have, nil
	}
	env, given, there := slices.Clone(w.Spec.Env), byKey(w.Spec.Env), byKey(have)
	for _, key := range w.KeepEnv {
		switch {
		case given[key] != "":
		case there[key] != "":
			env, given[key] = append(env, there[key]), there[key]
		default:
			missing = append(missing, key)
		}
	}
	return env, missing
}
