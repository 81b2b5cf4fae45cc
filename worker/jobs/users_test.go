package jobs

import (
	"errors"
	"os"
	"testing"
)

func TestAUsersOwnTimerIsSeenAndCannotFollow(t *testing.T) {
	home := t.TempDir()
	dir := home + "/.config/systemd/user"
	err := errors.Join(os.MkdirAll(dir+"/timers.target.wants", 0o755),
		os.WriteFile(dir+"/save.timer", []byte("[Timer]\nOnCalendar=daily\nUnit=copy.service\n"), 0o644),
		os.WriteFile(dir+"/copy.service", []byte("[Service]\nExecStart=-/usr/bin/tar c %h/shop\n"), 0o644),
		os.Symlink("../save.timer", dir+"/timers.target.wants/save.timer"), os.Symlink("../gone.timer", dir+"/timers.target.wants/gone.timer"))
	all := unitsOfUser("ann", home)
	if err != nil || len(all) != 1 || !all[0].IsJob() {
		t.Fatalf("the units are %+v: %v", all, err)
	}
	if tie, why := all[0].candidate().TieTo(Service{Dirs: []string{home + "/shop"}}); tie != Related {
		t.Errorf("its tie is %d: %s", tie, why)
	}
}
