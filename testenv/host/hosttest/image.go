package hosttest

import (
	"testing"

	"drover/testenv/host"
)

// Image gives a host's podman an image with these files of the host, and with the libraries of the programs among them.
func Image(t testing.TB, h *host.Host, name string, files ...string) {
	t.Helper()
	ImageOf(t, h, "podman", name, files...)
}

// ImageOf is Image for the named container manager.
func ImageOf(t testing.TB, h *host.Host, manager, name string, files ...string) {
	t.Helper()
	const pack = `tar -ch "$@" $(ldd "$@" 2>/dev/null | grep -o '/[^ :]* ' | sort -u) 2>/dev/null | `
	Run(t, h, append([]string{"sh", "-c", pack + manager + ` import - "$0" >/dev/null`, name}, files...)...)
}

// StartDocker starts docker on hosts with systemd, also at their next boots. settings is the text of daemon.json, or "".
func StartDocker(t testing.TB, settings string, hosts ...*host.Host) {
	t.Helper()
	for _, h := range hosts {
		Run(t, h, "sh", "-ec", `[ -z "$0" ] || echo "$0" > /etc/docker/daemon.json
			systemctl add-wants --quiet --no-reload multi-user.target docker.service; systemctl start --no-block docker`, settings)
	}
	for _, h := range hosts {
		Run(t, h, "systemctl", "start", "docker")
	}
}
