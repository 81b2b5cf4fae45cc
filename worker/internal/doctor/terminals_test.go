package doctor

import (
	"testing"

	workerapi "drover/worker/api"
)

func TestATerminalThatIsTakenOnTheTargetKeepsTheTree(t *testing.T) {
	master, slave, err := openPTY()
	if err != nil {
		t.Fatal(err)
	}
	defer master.Close()
	defer slave.Close()
	for name, taken := range map[string]bool{slave.Name(): true, "/dev/pts/1000000": false} {
		l := newInspection(adopted())
		l.masters[name] = true
		l.lookAtTerminals()
		if _, refused := find(judge(t, l.inv), "terminal", workerapi.NoGo); refused != taken {
			t.Errorf("with %s it is refused: %v", name, refused)
		}
	}
}
