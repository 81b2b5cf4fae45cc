package unit

import (
	"os"
	"regexp"
	"slices"
	"strings"

	"drover/internal/linux/proc"
	"drover/worker/doctor/check"
)

// RabbitMQ keeps its database in a directory that is named after its node, by default rabbit@HOST. Started on another
// host, it begins an empty one beside it. drover cannot pin the name, because RabbitMQ does not start unless the host in
// it is its own.

const rabbitSettings = "/etc/rabbitmq/rabbitmq-env.conf"

var setsNodeName = regexp.MustCompile(`(?m)^\s*(export\s+)?(RABBITMQ_)?NODENAME=["']?[^\s@$]+@[^\s$\x60]+$`)

// CheckNodeName refuses a RabbitMQ that is named after its host.
func CheckNodeName(tree *check.Tree) {
	if tree.Spec.Traits().OwnRoot { // it keeps its host name
		return
	}
	for _, p := range tree.Inv.Processes {
		if p.Comm != "beam.smp" {
			continue
		}
		command, _ := os.ReadFile(proc.Path(p.Host, "cmdline")) // a process that has ended is no RabbitMQ
		environment, _ := os.ReadFile(proc.Path(p.Host, "environ"))
		settings, _ := os.ReadFile(proc.Path(p.Host, "root") + rabbitSettings)
		if isNamedAfterHost(strings.Split(string(command), "\x00"), strings.ReplaceAll(string(environment), "\x00", "\n")+"\n"+string(settings)) {
			tree.Findings.Undecided(managerCheck, "node:rabbitmq",
				"let its queues run empty and export its definitions; then put NODENAME=rabbit@localhost into "+rabbitSettings+", restart it and import them",
				"RabbitMQ is named after its host, so a restart on another would begin with an empty database")
			return
		}
	}
}

// isNamedAfterHost reports whether a command line is RabbitMQ's, and none of the variables gives its node a whole name.
func isNamedAfterHost(command []string, variables string) bool {
	i := slices.Index(command, "rabbit")
	return i > 0 && command[i-1] == "-s" && !setsNodeName.MatchString(variables)
}
