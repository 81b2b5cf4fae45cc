package year

import (
	"fmt"
	"strings"
)

// edited are the units that get a timer, and whose environment file is edited after each round.
var edited = []string{"db", "store"}

// editScript raises the version in a unit's environment file, and notes among its data the least version that goes with
// them. That lags by one if a restore point may be under way.
const editScript = `unit=%s lag=%d V=0; cd /etc/systemd/system; test ! -e /etc/default/$unit || . /etc/default/$unit
if ! systemctl -q is-active $unit-report.timer; then
	printf "[Service]\nType=oneshot\nEnvironmentFile=/etc/default/$unit\nExecStart=true\n" >$unit-report.service
	printf '[Timer]\nOnCalendar=minutely\n[Install]\nWantedBy=timers.target\n' >$unit-report.timer
	systemctl -q enable --now $unit-report.timer
fi
echo V=$((V + 1)) >/etc/default/$unit; echo $((V + 1 - lag)) >/var/lib/$unit/least-version`

// uploadScript follows editScript. It adds a file to a directory that no service is known to use, and notes among the unit's
// data the last such file that must be with it.
const uploadScript = `
mkdir -p /opt/uploads; echo $unit >/opt/uploads/$unit-$((V + 1))
if [ -e /opt/uploads/$unit-$((V + 1 - lag)) ]; then echo /opt/uploads/$unit-$((V + 1 - lag)) >/var/lib/$unit/upload; fi`

// editUnits changes the start files of units on their owners, and gives them their timers.
func (s *settling) editUnits() {
	for _, name := range edited {
		if w, has := s.workloads[name]; has {
			lag := 0
			if w.Protection != nil {
				lag = 1
			}
			script := fmt.Sprintf(editScript, name, lag)
			if !s.old {
				script += uploadScript
			}
			s.on(s.machine(w.Owner), script)
			s.do("update", name, "--job", name+"-report.timer")
		}
	}
}

// jobsAndEditsFollow checks rule 11.
func (s *settling) jobsAndEditsFollow() *obstacle {
	for _, name := range edited {
		for _, m := range s.workers {
			said, err := m.sh(s.ctx, strings.ReplaceAll(`V=0; test ! -e /etc/default/U || . /etc/default/U
				echo $V $(cat /var/lib/U/least-version 2>/dev/null || echo 0) $(systemctl is-active U-report.timer) \
					$(f=$(cat /var/lib/U/upload 2>/dev/null) && test ! -e $f && echo $f)`, "U", name))
			var version, least int
			var timer, lost string
			fmt.Sscan(said, &version, &least, &timer, &lost)
			switch owns := s.workloads[name].Owner == m.Name; {
			case err != nil:
				return hindered(5, "%s does not answer: %v", m.Name, err)
			case owns && version < least:
				return hindered(11, "%s would start with version %d of its settings on %s, and has had %d", name, version, m.Name, least)
			case owns && lost != "":
				return hindered(11, "%s lacks %s on %s", name, lost, m.Name)
			case owns && least > 0 && timer != "active", !owns && timer == "active":
				return hindered(11, "%s is on %s, and its timer is %s on %s", name, s.workloads[name].Owner, timer, m.Name)
			}
		}
	}
	return nil
}
