package layout

import (
	"slices"
	"testing"
)

// promised lists the packages that other modules may import.
var promised = []string{"client", "configs", "coordinator/api", "worker/api"}

// ofDaemons reports whether a package needs Linux, or is of use only to a daemon. Package engine itself has only types.
func ofDaemons(dir string) bool {
	if dir == "engine" || slices.Contains(promised, dir) {
		return false
	}
	folders := []string{"internal/linux", "internal/crypto/atrest", "engine", "worker", "coordinator", "transfer/link/linkserver"}
	return dir == "transfer" || slices.ContainsFunc(folders, func(folder string) bool { return below(dir, folder) })
}

func TestThePromisedPackagesImportNothingOfLinuxOrOfTheDaemons(t *testing.T) {
	imports := productImports(t)
	reached := slices.Clone(promised)
	for i := 0; i < len(reached); i++ {
		for _, next := range imports[reached[i]] {
			if ofDaemons(next) {
				t.Errorf("%s imports %s, and with it every Go client would: move the type that it needs into a leaf", reached[i], next)
			} else if !slices.Contains(reached, next) {
				reached = append(reached, next)
			}
		}
	}
	if !slices.Contains(reached, "internal/rpc") {
		t.Fatal("the client does not reach internal/rpc, so this test checks nothing")
	}
}
