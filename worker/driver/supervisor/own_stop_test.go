package supervisor

import (
	"fmt"
	"strings"
	"testing"
)

func TestAUnitThatIsBeingStoppedKeepsItsCommandsAndCannotStart(t *testing.T) {
	const name = "db.service"
	text := systemd{stops: true}.disarming(name)
	if strings.Contains(text, "ExecStop") || !strings.Contains(text, "ConditionPathExists=!"+dropIn(name)) || !strings.Contains(text, "Restart=no") {
		t.Errorf("its drop-in is:\n%s", text)
	}
	if !strings.Contains(text, "\nSendSIGKILL=no\n") {
		t.Errorf("systemd would kill it after its timeout:\n%s", text)
	}
	if !(Restraint{Service: Systemd(name), Idle: true}).isDisarming(text + fmt.Sprintf(watchdogLine, 0)) {
		t.Error("the guard would replace its drop-in while ExecStopPost= runs")
	}
}
