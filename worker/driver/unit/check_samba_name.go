package unit

import (
	"os"
	"regexp"
	"slices"

	"drover/internal/linux/proc"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
)

// Samba keeps its machine's SID under its NetBIOS name, by default that of its host. On another host it draws a new SID, and
// so all its users get new ones. Stored permissions and its cache of identities then name strangers.

const (
	sambaSettings = "/etc/samba/smb.conf"
	pinSambaName  = `sed -i "/^\[global\]/a netbios name = $(testparm -s --parameter-name 'netbios name' 2>/dev/null)" ` + sambaSettings
)

var setsNetBIOSName = regexp.MustCompile(`(?mi)^\s*netbios\s*name\s*=\s*[^\s%]+\s*$`)

// CheckSambaName refuses a Samba that is named after its host.
func CheckSambaName(tree *check.Tree) {
	i := slices.IndexFunc(tree.Inv.Processes, func(p workerapi.Process) bool { return p.Comm == "smbd" })
	if i < 0 || tree.Spec.Traits().OwnRoot { // it keeps its host name
		return
	}
	settings, _ := os.ReadFile(proc.Path(tree.Inv.Processes[i].Host, "root") + sambaSettings) // without them it has the default
	if !setsNetBIOSName.Match(settings) {
		tree.Findings.Undecided(managerCheck, "node:samba",
			"pin its present name, which needs no restart: on "+tree.Inv.Host+", run `"+pinSambaName+"`",
			"Samba is named after its host, so on another its users would get new SIDs and lose their permissions")
	}
}
