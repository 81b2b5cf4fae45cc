package bpf

import "github.com/cilium/ebpf/btf"

// HasTracepoint reports whether the kernel has a tracepoint for BPF programs.
func (t *KernelTypes) HasTracepoint(name string) bool {
	var handler *btf.Typedef
	return t.find("btf_trace_"+name, &handler)
}
