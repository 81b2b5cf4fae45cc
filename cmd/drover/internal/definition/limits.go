package definition

import (
	"go.yaml.in/yaml/v4"

	"drover/configs"
	"drover/internal/model/workload"
)

// limitReaders returns the readers of a service's limits. They stand below limits, below resources and limits as in
// Kubernetes, or beside the service's other keys as in compose and systemd.
func (r *reader) limitReaders(l *workload.Limits) YAMLKeys {
	lines := map[string]int{}
	once := func(key string, read func(*yaml.Node)) func(*yaml.Node) {
		return func(n *yaml.Node) {
			if first, twice := lines[key]; twice {
				r.Fail(n, "the limit %s is already defined at line %d", key, first)
			}
			if lines[key] = n.Line; r.Keyword(n) != "infinity" {
				read(n)
			}
		}
	}
	memory := func(n *yaml.Node, text string) {
		r.Check(n, CheckMemoryUnit(text))
		size, err := configs.ParseSize(text)
		r.Check(n, err)
		l.Memory = int64(size)
	}
	binary := once("memory", func(n *yaml.Node) { memory(n, binarySize(r.Word(n))) })
	return YAMLKeys{
		"memory":    once("memory", func(n *yaml.Node) { memory(n, r.Word(n)) }),
		"mem_limit": binary,
		"MemoryMax": binary,
		"cpu": once("cpu", func(n *yaml.Node) {
			var err error
			l.CPU, err = ParseCPU(r.Word(n))
			r.Check(n, err)
		}),
		"pids":       once("pids", func(n *yaml.Node) { l.Pids = r.Count(n) }),
		"cpu_weight": once("cpu_weight", func(n *yaml.Node) { l.CPUWeight = r.Count(n) }),
	}
}
