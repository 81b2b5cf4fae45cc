package upgrade

// The indexes of the releases in release.Commits.
const (
	v010 = iota
	v020
	v030
)

// kind says how a user of an earlier release makes one kind of service from testenv/victims/tally. In its texts, {name},
// {host}, {ip} and {port} stand for the service's own. A set's second member has the port 1{port}.
type kind struct {
	name    string
	since   int      // the first release that had it
	members []string // of a set, the one with the address first
	extra   string   // of the hosts

	install string // a script for all hosts
	start   string // a script for its first host
	manage  string // a script for the operator, in which {started} is what start has printed
	again   string // a script that tries to start it behind drover's back

	protectedSince int    // the first release that took its restore points
	protection     string // flags of drover protect

	clusterIP     string // its address in a cluster network, which only workers reach
	hasNoFile     bool
	cannotRestart bool
	holdsOutput   bool
}

const (
	tally = "/usr/local/bin/tally"

	addAddress   = "ip address add {ip}/24 dev eth0; "
	startUnit    = "systemctl start {name}"
	runCommand   = "drover run {name} --host {host} --volume /srv/{name}:/srv/{name} "
	command      = " -- " + tally + " {port} /srv/{name}/count"
	adopt        = "drover adopt {name} --host {host} --address {ip}/24 "
	runContainer = " run -d --name {name} --restart always -p {port}:{port} -v {name}:/data "
	inContainer  = tally + " {port} /data/count"
)

// unit returns a script that installs a unit.
func unit(name, args, settings string) string {
	return "printf '[Service]\nExecStart=" + tally + " " + args + "\n" + settings +
		"\n[Install]\nWantedBy=multi-user.target\n' >/etc/systemd/system/" + name + ".service\n"
}

// unitWithData returns a script that installs a unit which has a directory, and which systemd restarts.
func unitWithData(name, port, next, settings string) string {
	return unit(name, port+" /var/lib/"+name+"/count "+next, "Restart=always\nStateDirectory="+name+"\n"+settings)
}

var kinds = []kind{{
	// It comes first, so that `adopt --all` finds nothing else.
	name: "compose", since: v030, extra: "docker", members: []string{"compose-front-1", "compose-back-1"},
	start: `mkdir /srv/compose; cd /srv/compose; cat >compose.yaml <<END
services:
  front: {image: tally, restart: always, command: "` + inContainer + ` back:1{port}", volumes: ["front:/data"], ports: ["{port}:{port}"]}
  back: {image: tally, restart: always, command: "` + tally + ` 1{port} /data/count", volumes: ["back:/data"]}
volumes: {front: {}, back: {}}
END
docker compose up -d`,
	manage: "drover adopt --all --host {host} --address compose-front-1={ip}/24", again: "cd /srv/compose; docker compose up -d",
	protectedSince: v030, protection: "--with compose-back-1",
}, {
	name: "command", install: "mkdir /srv/{name}", manage: runCommand + "--address {ip}/24" + command,
	protectedSince: v020, protection: "--auto --lease 5m",
}, {
	name: "held", since: v020, install: "mkdir /srv/{name}", manage: runCommand + "--address {ip}/24" + command,
	protectedSince: v020, protection: "--hold-output", holdsOutput: true,
}, {
	name: "routed", since: v030, install: "mkdir /srv/{name}", clusterIP: "10.99.0.1",
	manage:         "drover network add inner 10.99.0.0/16; " + runCommand + "--network inner --restart always" + command,
	protectedSince: v030,
}, {
	name: "process", cannotRestart: true,
	start:  addAddress + "mkdir /var/lib/tally; cd /; setsid " + tally + " {port} /var/lib/tally/count </dev/null >/dev/null 2>&1 & echo $!",
	manage: adopt + "--pid {started}", protectedSince: v020,
}, {
	// This is all that 0.1.0 could move of a unit: it took no files along, and neither stopped restarts nor knew the journal.
	name: "plain-unit", hasNoFile: true, install: unit("{name}", "{port} -", "StandardOutput=null"),
	start: addAddress + startUnit, manage: adopt + "--unit {name}.service", again: startUnit, protectedSince: v020,
}, {
	name: "unit", install: unitWithData("{name}", "{port}", "", ""),
	start: addAddress + "systemctl enable --now {name}", manage: adopt + "--unit {name}.service", again: startUnit, protectedSince: v020,
}, {
	name: "hardened", since: v030, install: unitWithData("{name}", "{port}", "", "User=daemon\nPrivateTmp=yes\nProtectSystem=strict"),
	start: "systemctl enable --now {name}", manage: adopt + "--unit {name}.service", again: startUnit, protectedSince: v030,
}, {
	name: "set", since: v030, members: []string{"front", "back"},
	install: unitWithData("front", "{port}", "127.0.0.1:1{port}", "") + unitWithData("back", "1{port}", "", ""),
	start:   "systemctl enable --now front back", again: "systemctl start front back",
	manage: `drover adopt front --host {host} --unit front --address {ip}/24 --label drover/set=set
		drover adopt back --host {host} --unit back --label drover/set=set --label drover/leave-clients=yes`,
	protectedSince: v030, protection: "--with back",
}, {
	name: "podman", since: v020, extra: "podman", start: "podman" + runContainer + "--ip 10.88.5.1 tally " + inContainer,
	manage: adopt + "--container podman:{name}", again: "podman start {name}", protectedSince: v030,
}, {
	name: "quadlet", since: v020, extra: "podman",
	start: `mkdir -p /etc/containers/systemd; cat >/etc/containers/systemd/{name}.container <<END
[Container]
Image=localhost/tally
Exec=` + inContainer + `
IP=10.88.5.2
PublishPort={port}:{port}
Volume={name}:/data
[Service]
Restart=always
[Install]
WantedBy=multi-user.target
END
systemctl daemon-reload; ` + startUnit,
	manage: adopt + "--container podman:systemd-{name}", again: startUnit, protectedSince: v030,
}, {
	name: "docker", since: v030, extra: "docker", start: "docker" + runContainer + "tally " + inContainer,
	manage: adopt + "--container docker:{name}", again: "docker start {name}", protectedSince: v030,
}}
