package patchday

import (
	"os"

	"drover/testenv/host"
)

// LabAddress is where clients find the site of a lab.
const LabAddress = "10.77.0.50"

// visitScript is a client of the site. The hosts have no curl.
const visitScript = `#!/bin/bash
while ((SECONDS < 150)); do
	answer=$(timeout 5 bash -c 'exec 3<>/dev/tcp/` + LabAddress + `/80 && echo GET / >&3 && cat <&3' 2>/dev/null)
	if [[ $answer =~ ^([0-9]+)\ ([0-9]+)$ ]]; then
		echo "visit ${BASH_REMATCH[1]} in redis, and ${BASH_REMATCH[2]} in PostgreSQL${waited:+, after $SECONDS s}"
		exit
	fi
	[ "$waited" ] || echo "waiting for the shop at ` + LabAddress + `" >&2
	waited=yes
	sleep 1
done
echo "visit: the shop does not answer; drover health may say why" >&2
exit 1
`

// InstallVisit gives a host the README's command visit.
func InstallVisit(h *host.Host) error {
	return os.WriteFile(h.Path("/usr/local/bin/visit"), []byte(visitScript), 0o755)
}
