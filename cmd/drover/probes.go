package main

import (
	"strings"
	"time"

	"github.com/spf13/pflag"

	"drover/configs"
	"drover/coordinator/api"
	workerapi "drover/worker/api"
)

// probeFlags say how a drill finds out whether a workload works.
type probeFlags struct {
	tcp, http, command []string
	within             time.Duration
}

func (p *probeFlags) add(flags *pflag.FlagSet) {
	flags.StringArrayVar(&p.tcp, "tcp", nil,
		"port, or IP address and port, that must accept connections (repeatable)")
	flags.StringArrayVar(&p.http, "http", nil,
		"port and path, such as 8080/health, that must return a status below 400 (repeatable)")
	flags.StringArrayVar(&p.command, "command", nil,
		"command to run inside the service; must exit with 0 (repeatable)")
	configs.DurationVar(flags, &p.within, "within", 0, "time limit for all probes (default 30s)")
}

func (p *probeFlags) probing() api.Probing {
	out := api.Probing{Within: p.within}
	for _, at := range p.tcp {
		out.Probes = append(out.Probes, workerapi.Probe{TCP: at})
	}
	for _, at := range p.http {
		out.Probes = append(out.Probes, workerapi.Probe{HTTP: strings.TrimPrefix(at, "http://")})
	}
	for _, text := range p.command {
		out.Probes = append(out.Probes, api.CommandProbe(text))
	}
	return out
}
