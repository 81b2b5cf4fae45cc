package year

import (
	"encoding/json"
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
	restart          string // the policy of a run
	volatile         bool   // it acknowledges writes that are only in its memory
	family           bool   // it has enough plain threads and forks for drover to carry them
	ring             bool   // it has an io_uring and an MPTCP listener, unless it begins under the last release
}

const (
	run       = "run"
	unit      = "unit"
	container = "container"
)

var definitions = []definition{
	{name: "job", kind: run, family: true, home: "alpha", address: "10.77.0.51", port: "7001", serves: "/data/ledger", restart: "always",
		protection: "--every 6s --offsite s3://backups/year --offsite-every 10s --offsite-keep 30s"},
	{name: "cache", kind: run, ring: true, home: "beta", address: "10.77.0.52", port: "7002", serves: "/data/ledger", restart: "always",
		protection: "--every 6s --auto --lease 5s"},
	{name: "db", kind: unit, family: true, ring: true, home: "alpha", address: "10.77.0.53", port: "7003", serves: "/var/lib/db/ledger", protection: "--every 6s"},
	{name: "box", kind: container, home: "gamma", address: "10.77.0.54", port: "7004", serves: "/data/ledger"},
	{name: "store", kind: unit, home: "delta", port: "7006", serves: "/var/lib/store/ledger"},
	{name: "web", kind: unit, home: "delta", address: "10.77.0.55", port: "7005", serves: "--to 127.0.0.1:7006", keeper: "store"},
	{name: "memo", kind: run, home: "gamma", address: "10.77.0.56", port: "7007", serves: "--memory", restart: "on-failure",
		protection: "--every 4s", volatile: true},
	{name: "draft", kind: run, home: "beta", address: "10.77.0.57", port: "7008", serves: "--save /data/ledger", restart: "on-failure", volatile: true},
}

func inCast(name string) bool {
	return slices.ContainsFunc(definitions, func(d definition) bool { return d.name == name })
}

func defined(name string) definition {
	return definitions[slices.IndexFunc(definitions, func(d definition) bool { return d.name == name })]
}

func (d definition) command(old bool) string {
	listen := ":" + d.port
	if d.address == "" {
		listen = "127.0.0.1" + listen
	}
	program := ledger
	if d.ring && !old {
		program += " --ring"
	}
	if d.family {
		program += " --family"
	}
	return strings.Join([]string{program, d.name, listen, d.serves}, " ")
}

// unitFiles returns a script that installs the units, and leaves them disabled. A proxy is stopped and restarted with its
// server.
func unitFiles(old bool) (script string) {
	for _, d := range definitions {
		if d.kind == unit {
			partOf := ""
			if d.keeper != "" {
				partOf = d.keeper + ".service"
			}
			script += fmt.Sprintf(`printf '[Unit]\nStartLimitIntervalSec=0\nPartOf=%s\n[Service]\nExecStart=%s\nStateDirectory=%s\nRestart=on-failure\n`+
				`EnvironmentFile=-/etc/default/%[3]s\n[Install]\nWantedBy=multi-user.target\n' > /etc/systemd/system/%[3]s.service`+"\n", partOf, d.command(old), d.name)
		}
	}
	return script
}

// siteNetwork adds the network of cache, db and memo. A world that begins under the last release has none.
var siteNetwork = strings.Fields("network add site 10.78.0.0/24 --announce table")

func (w *world) inNetwork(d definition) bool {
	return w.routed && (d.name == "cache" || d.name == "db" || d.name == "memo")
}

const readOnlyVolume = "/conf"

// hasReadOnly reports whether a workload has readOnlyVolume, which the last release could not give it.
func (w *world) hasReadOnly(d definition) bool { return !w.old && d.name == "job" }

// addressOf returns the address at which a workload's clients find it.
func (w *world) addressOf(d definition) string {
	if w.inNetwork(d) {
		return strings.Replace(d.address, "10.77.", "10.78.", 1)
	}
	return d.address
}

// declaration returns the command that makes it a workload. A run needs no host.
func (w *world) declaration(d definition, host string, old bool) []string {
	line := "adopt " + d.name + " --unit " + d.name + ".service"
	switch d.kind {
	case container:
		line = "adopt " + d.name + " --container " + w.manager + ":" + d.name
		if w.compose {
			line = "adopt shop"
		}
	case run:
		line = "run " + d.name + " --volume /srv/" + d.name + ":/data"
		if w.hasReadOnly(d) {
			line += " --volume /srv/" + d.name + "-conf:" + readOnlyVolume + ":ro"
		}
	}
	if d.kind == unit && !old { // hosts patch its program at different times
		line += " --accept differs:" + ledger
	}
	if w.inNetwork(d) {
		line += " --network site --address " + w.addressOf(d)
	} else if d.address != "" {
		line += " --address " + d.address + "/24"
	}
	if host != "" {
		line += " --host " + host
	}
	if d.kind == run {
		if !old {
			line += " --restart " + d.restart
		}
		if d.ring && !w.old {
			line += " --io-uring"
		}
		line += " -- " + d.command(w.old)
	}
	return append(strings.Fields(line), w.spareFlag(d, host)...)
}

// create starts a workload on a host that has its data, if it has any, and gives it to drover.
func (w *world) create(d definition, host string, old bool) bool {
	if d.kind != run {
		script := "systemctl -q enable --now " + d.name
		if d.kind == container {
			address := map[string]string{"podman": " --ip 10.88.5.1"}[w.manager]
			script = w.manager + " start box || " + w.manager + " run -d --name box --restart always" + address + " -p 7004:7004 -v box:/data ledger " + d.command(w.old)
			if w.compose {
				script = inProject + composeUp
			}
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
// One that is in the network is adopted by itself first. It returns nil if one might be adopted without its address.
func (w *world) withAddresses(adoptAll []string) []string {
	var found []api.Service
	if json.Unmarshal([]byte(w.typeIn(attention, append(slices.Clone(adoptAll), "--dry-run", "--json")...).out), &found) != nil {
		w.trace.note("no answer says what would be adopted")
		return nil
	}
	var list []string
	for _, d := range definitions {
		if d.address == "" || !slices.ContainsFunc(found, func(s api.Service) bool { return s.Spec != nil && s.Spec.Name == d.name }) {
			continue
		}
		if !w.inNetwork(d) {
			list = append(list, d.name+"="+d.address+"/24")
			adoptAll = slices.Concat(adoptAll, w.spareFlag(d, ""))
		} else if i := slices.Index(adoptAll, "--host"); i < 0 || !w.do(w.declaration(d, adoptAll[i+1], false)...).ok() {
			return nil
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
	return !inCast("web") || w.do("label", "service", "web", "store", "drover/set=web").ok()
}

func (w *world) addNetwork() {
	if w.routed {
		w.insist("add the network", func() bool { return w.do(siteNetwork...).ok() })
	}
}

// populate creates all workloads and starts their clients.
func (w *world) populate(old bool) {
	w.addNetwork()
	w.writeTable()
	hosttest.Run(w.t, w.desk, "ip", "address", "add", strangerAddress+"/24", "dev", "eth0")
	for _, d := range definitions {
		if d.kind == container && w.compose { // its image needs the program, which bareHost has only by now
			if err := w.writeProject(d); err != nil {
				w.broke(0, "write the compose project: %v", err)
			}
		}
		if w.isGuarded(d) {
			w.insist("close the port of "+d.name, func() bool { return w.keepStrangerOut(d, d.home) })
		}
		w.insist("create "+d.name, func() bool { return w.create(d, d.home, old) })
		w.prepareBare(d)
		if d.protection != "" {
			w.insist("protect "+d.name, func() bool { return w.protect(d) })
		}
		if d.address != "" {
			c := &client{definition: d, desk: w.desk}
			c.address = w.addressOf(d)
			w.clients = append(w.clients, c)
			w.every(100*time.Millisecond, func() { c.write(w.ctx) })
		}
	}
	w.insist("label the set", w.labelSet)
	w.look()
	w.handPortOver(nil)
	w.insist("an off-site point of job", func() bool {
		offsite := w.look()["job"].Offsite
		return !inCast("job") || offsite != nil && !offsite.Newest.IsZero()
	})
	w.insist("a restore point with a write of memo", w.noteSavedWrite)
}

// insist repeats what an operator cannot go on without.
func (w *world) insist(what string, try func() bool) bool {
	ok := w.within(hosttest.Patience, try)
	if !ok {
		w.broke(0, "%s: not within %s", what, hosttest.Patience)
	}
	return ok
}
