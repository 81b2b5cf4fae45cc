package docker

import (
	"strings"

	"drover/worker/driver/container/manager"
)

// inComposeTerms has the change of a service's definition for each piece of advice that names an option of `docker run`.
var inComposeTerms = map[string]string{
	"start it with --runtime runc":               "remove runtime:",
	"name the volumes with --volume":             "replace volumes_from: by volumes:",
	"start it with namespaces of its own":        "remove pid:, ipc: and network_mode:",
	"start it without --tty":                     "remove tty:",
	"start it without --privileged":              "remove privileged:",
	"start it without --gpus and --device":       "remove gpus: and devices:",
	"start it with --security-opt label=disable": "set security_opt: [label=disable]",
	"start it without --cap-add NET_ADMIN":       "remove NET_ADMIN from cap_add:",
	"start it with --log-driver json-file":       "set logging: {driver: json-file}",
}

// adviseForCompose rewords the advice about a container that compose has created.
func adviseForCompose(c manager.Container, found []manager.Finding) {
	if c.Compose.Project == "" {
		return
	}
	for i := range found {
		for advice, change := range inComposeTerms {
			found[i].Mend = strings.Replace(found[i].Mend, advice, change+" in service "+c.Compose.Name+", and run `docker compose up -d`", 1)
		}
		found[i].Mend = strings.Replace(found[i].Mend, "create the container anew", "run `docker compose up -d --force-recreate "+c.Compose.Name+"`", 1)
	}
}
