package render

import (
	"fmt"
	"strings"

	"drover/cmd/drover/internal/definition"
	"drover/configs"
	"drover/internal/model/workload"
)

// StartLine returns the command that starts or adopts a lost workload anew on host, where its files are. The environment
// may hold secrets, and is left to a placeholder.
func StartLine(s workload.Spec, host string) string {
	words := []string{"drover", string(s.Kind), s.Name}
	add := func(flag, value string) {
		if value != "" {
			words = append(words, "--"+flag, value)
		}
	}
	set := func(flag string, is bool) {
		if is {
			words = append(words, "--"+flag)
		}
	}
	add("host", host)
	add("address", s.Address)
	add("link", s.Link)
	add("network", s.Network)
	for _, port := range s.Published() {
		add("publish", port)
	}
	for _, v := range s.Named() {
		add("volume", definition.VolumeText(v, s.Traits().Sandboxed))
	}
	set("no-find-volumes", !s.FindVolumes)
	set("reset-connections", s.ResetConnections)
	add("fallback", string(s.Fallback))
	if !s.Traits().Sandboxed {
		for _, job := range s.Jobs {
			add("job", job)
		}
		for _, decision := range s.Accepted {
			add("accept", decision)
		}
		add("unit", s.Find.Unit)
		add("cgroup", s.Find.Cgroup)
		add("container", s.Find.Container)
		if s.Find.Pid != 0 {
			add("pid", "PID")
		}
		return quoted(words)
	}
	add("gateway", s.Gateway)
	add("rootfs", s.Rootfs)
	add("dir", s.Dir)
	add("user", s.Unresolved().User)
	if s.Tmp != workload.Own || s.Rootfs != "" {
		add("tmp", string(s.Tmp))
	}
	if s.Run != workload.Hosts || s.Rootfs != "" {
		add("run", string(s.Run))
	}
	add("limit", LimitsText(s.Limits))
	add("restart", string(s.Restart))
	set("no-init", !s.Init)
	set("io-uring", !s.NoIOUring)
	if len(s.Env) > 0 {
		add("env-file", "FILE")
	}
	if len(s.Command) > 0 {
		words = append(append(words, "--"), s.Command...)
	}
	return quoted(words)
}

// LimitsText formats limits as --limit takes them.
func LimitsText(l workload.Limits) string {
	var parts []string
	add := func(key string, value any) {
		if text := fmt.Sprint(value); text != "0" {
			parts = append(parts, key+"="+text)
		}
	}
	add("memory", configs.Size(l.Memory))
	add("cpu", l.CPU)
	add("pids", l.Pids)
	add("cpu-weight", l.CPUWeight)
	return strings.Join(parts, ",")
}
