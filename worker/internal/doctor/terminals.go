package doctor

import (
	"os"
	"path/filepath"

	workerapi "drover/worker/api"
)

// takenTerminals returns those of a tree's pseudo-terminals whose numbers are in use on this host.
func takenTerminals(inv workerapi.Inventory) (taken []string) {
	for _, name := range inv.Terminals {
		if _, err := os.Lstat(filepath.Join("/dev/pts", filepath.Base(name))); err == nil {
			taken = append(taken, name)
		}
	}
	return taken
}

// judgeTakenTerminals refuses a target on which CRIU could not give the tree's terminals their numbers.
func judgeTakenTerminals(f *findings, taken []string) {
	if len(taken) > 0 {
		f.no("terminal", "log out there, or start the tree with `drover run NAME -- COMMAND`, which gives it terminals of its own",
			"the tree's terminals are taken here: %s", some(taken))
	}
}
