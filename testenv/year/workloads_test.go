package year

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"drover/coordinator/api"
	"drover/testenv/host/hosttest"
)

// definition is a workload as its operator wants it. Each is a ledger; see testenv/victims/ledger.
type definition struct {
	name, kind, home string
	address, port    string
	serves           string // its last arguments
	protection       string // flags of drover protect
	keeper           string // the workload that has its data, if that is another
}

const (
	run       = "run"
	unit      = "unit"
	container = "container"
)

var definitions = []definition{
	{name: "job", kind: run, home: "alpha", address: "10.77.0.51", port: "7001", serves: "/data/ledger", protection: "--every 6s"},
	{name: "cache", kind: run, home: "beta", address: "10.77.0.52", port: "7002", serves: "/data/ledger", protection: "--every 6s --auto --lease 5s"},
	{name: "db", kind: unit, home: "alpha", address: "10.77.0.53", port: "7003", serves: "/var/lib/db/ledger", protection: "--every 6s"},
	{name: "box", kind: container, home: "gamma", address: "10.77.0.54", port: "7004", serves: "/data/ledger"},
	{name: "store", kind: unit, home: "delta", port: "7006", serves: "/var/lib/store/ledger"},
	{name: "web", kind: unit, home: "delta", address: "10.77.0.55", port: "7005", serves: "--to 127.0.0.1:7006", keeper: "store"},
}

func defined(name string) definition {
	return definitions[slices.IndexFunc(definitions, func(d definition) bool { return d.name == name })]
}

func (d definition) command() string {
	listen := ":" + d.port
	if d.address == "" {
		listen = "127.0.0.1" + listen
	}
	return strings.Join([]string{ledger, d.name, listen, d.serves}, " ")
}

// unitFiles returns a script that installs the units, and leaves them disabled.
func unitFiles() (script string) {
	for _, d := range definitions {
		if d.kind == unit {
			script += fmt.Sprintf(`printf '[Unit]\nStartLimitIntervalSec=0\n[Service]\nExecStart=%s\nStateDirectory=%s\nRestart=on-failure\n`+
				`[Install]\nWantedBy=multi-user.target\n' > /etc/systemd/system/%[2]s.service`+"\n", d.command(), d.name)
		}
	}
	return script
}

// siteNetwork adds the network of cache and db. A world that begins under the last release has none.
var siteNetwork = strings.Fields("network add site 10.77.0.52/31 --announce table")

func (w *world) inNetwork(d definition) bool {
	return w.routed && (d.name == "cache" || d.name == "db")
}

// declaration returns the command that makes it a workload. A run needs no host.
func (w *world) declaration(d definition, host string, old bool) []string {
	line := "adopt " + d.name + " --unit " + d.name + ".service"
	switch d.kind {
	case container:
		line = "adopt " + d.name + " --container " + w.manager + ":" + d.name
	case run:
		line = "run " + d.name + " --volume /srv/" + d.name + ":/data"
	}
	if w.inNetwork(d) {
		line += " --network site --address " + d.address
	} else if d.address != "" {
		line += " --address " + d.address + "/24"
	}
	if host != "" {
		line += " --host " + host
	}
	if d.kind == run {
		if !old {
			line += " --restart always"
		}
		line += " -- " + d.command()
	}
	return strings.Fields(line)
}

// create starts a workload on a host that has its data, if it has any, and gives it to drover.
func (w *world) create(d definition, host string, old bool) bool {
	if d.kind != run {
		script := "systemctl -q enable --now " + d.name
		if d.kind == container {
			address := map[string]string{"podman": " --ip 10.88.5.1"}[w.manager]
			script = w.manager + " start box || " + w.manager + " run -d --name box --restart always" + address + " -p 7004:7004 -v box:/data ledger " + d.command()
		}
		if d.address != "" && !w.inNetwork(d) {
			script = "ip addr replace " + d.address + "/24 dev eth0; " + script
		}
		if !w.on(w.machine(host), script) {
			return false
		}
	}
	return w.do(w.declaration(d, host, old)...).ok()
}

// withAddresses adds to a command that adopts all services the addresses that the operator knows them to have.
// One that is in the network is adopted by itself first.
func (w *world) withAddresses(adoptAll []string) []string {
	var found []api.Service
	w.ask(&found, append(slices.Clone(adoptAll), "--dry-run")...)
	var list []string
	for _, d := range definitions {
		if d.address == "" || !slices.ContainsFunc(found, func(s api.Service) bool { return s.Spec != nil && s.Spec.Name == d.name }) {
			continue
		}
		if !w.inNetwork(d) {
			list = append(list, d.name+"="+d.address+"/24")
		} else if i := slices.Index(adoptAll, "--host"); i < 0 || !w.do(w.declaration(d, adoptAll[i+1], false)...).ok() {
			return nil // it would be adopted without its address
		}
	}
	if list == nil {
		return adoptAll
	}
	return append(adoptAll, "--address", strings.Join(list, ","))
}

func (w *world) protect(d definition) bool {
	return w.do(append([]string{"protect", d.name, "--detach"}, strings.Fields(d.protection)...)...).ok()
}

func (w *world) labelSet() bool {
	return w.do("label", "workload", "web", "store", "drover/set=web").ok()
}

func (w *world) addNetwork() {
	if w.routed {
		w.insist("add the network", func() bool { return w.do(siteNetwork...).ok() })
	}
}

// populate creates all workloads and starts their clients.
func (w *world) populate(old bool) {
	w.addNetwork()
	for _, d := range definitions {
		w.insist("create "+d.name, func() bool { return w.create(d, d.home, old) })
		if d.protection != "" {
			w.insist("protect "+d.name, func() bool { return w.protect(d) })
		}
		if d.address != "" {
			c := &client{definition: d, desk: w.desk}
			w.clients = append(w.clients, c)
			w.every(100*time.Millisecond, func() { c.write(w.ctx) })
		}
	}
	w.insist("label the set", w.labelSet)
	w.look()
}

// insist repeats what an operator cannot go on without.
func (w *world) insist(what string, try func() bool) bool {
	ok := w.within(hosttest.Patience, try)
	if !ok {
		w.broke(0, "%s: not within %s", what, hosttest.Patience)
	}
	return ok
}
