package doctor

import (
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
)

func TestATerminalThatIsTakenOnTheTargetKeepsTheTree(t *testing.T) {
	master, slave, err := openPTY()
	if err != nil {
		t.Fatal(err)
	}
	defer master.Close()
	defer slave.Close()
	for name, taken := range map[string]bool{slave.Name(): true, "/dev/pts/1000000": false} {
		in := newInspection(adopted())
		ptmx := unix.Stat_t{Rdev: unix.Mkdev(5, 2)}
		in.devices.Note(&check.Process{}, "", "/dev/ptmx", "tty-index:\t"+filepath.Base(name)+"\n", ptmx)
		in.devices.FindTerminals()
		if _, refused := find(targetFindings(t, in.tree.Inv), "terminal", workerapi.NoGo); refused != taken {
			t.Errorf("with %s it is refused: %v", name, refused)
		}
	}
}
