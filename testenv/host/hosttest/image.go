package hosttest

import (
	"testing"

	"drover/testenv/host"
)

// Image gives a host's podman an image with these files of the host, and with the libraries of the programs among them.
func Image(t testing.TB, h *host.Host, name string, files ...string) {
	t.Helper()
	const script = `tar -ch "$@" $(ldd "$@" 2>/dev/null | grep -o '/[^ :]* ' | sort -u) 2>/dev/null | podman import --quiet - "$0"`
	Run(t, h, append([]string{"sh", "-c", script, name}, files...)...)
}
