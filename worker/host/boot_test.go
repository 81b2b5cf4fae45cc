package host

import (
	"testing"

	"drover/worker/driver/supervisor"
)

func TestOnlyASoftRebootBetweenTwoWorkersChangesTheID(t *testing.T) {
	counted := func(n uint32, began uint64) supervisor.Userspace {
		return supervisor.Userspace{Counted: true, SoftReboots: n, Began: began}
	}
	var n note
	for _, step := range []struct {
		what, kernel string
		now          supervisor.Userspace
		want         string
	}{
		{"the first worker", "k", supervisor.Userspace{Began: 5}, "k"},
		{"the next worker", "k", supervisor.Userspace{Began: 5}, "k"},
		{"a soft reboot that systemd does not count", "k", supervisor.Userspace{Began: 9}, "k+1"},
		{"an upgrade of systemd", "k", counted(0, 9), "k+1"},
		{"a forced soft reboot, which stops no unit", "k", counted(1, 9), "k+2"},
		{"systemd does not answer", "k", supervisor.Userspace{}, "k+2"},
		{"it answers again", "k", counted(1, 9), "k+2"},
		{"the emergency target was left", "k", counted(1, 20), "k+2"},
		{"a reboot, and soft ones before the first worker", "l", counted(3, 30), "l"},
	} {
		if n = n.after(step.kernel, step.now); n.ID() != step.want {
			t.Errorf("%s: the id is %q, want %q", step.what, n.ID(), step.want)
		}
	}
}
