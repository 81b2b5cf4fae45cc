package programs

import (
	"fmt"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

const tillService = `useradd -r -u 871 till; mkdir -p /opt/till/1; ln -s 1 /opt/till/current
echo 'import time; time.sleep(1e6)' >/opt/till/app.py; echo V=1 >/etc/default/till
printf '%s\n' [Service] User=till StateDirectory=till EnvironmentFile=/etc/default/till 'ExecStart=python3 /opt/till/app.py' \
	WorkingDirectory=/opt/till/current [Install] WantedBy=multi-user.target >/etc/systemd/system/till.service
`

// tillJobs note the minute of each run in /var/backups/till, which stays on each host.
const tillJobs = `install -d -o till /var/backups/till; cd /etc/systemd/system
printf '#!/bin/sh\necho $(($(date +%%s) / 60)) >>/var/backups/till/$1\n' >/usr/local/bin/note; chmod +x /usr/local/bin/note
job() {
	printf "[Service]\nType=oneshot\nUser=till\nExecStart=/usr/local/bin/note $1\n" >$1.service
	printf "$3\n[Install]\nWantedBy=$2s.target\n" >$1.$2
}
job report timer '[Timer]\nOnCalendar=minutely\nAccuracySec=1ms'
job tick timer '[Timer]\nOnActiveSec=1\nOnUnitActiveSec=3\nAccuracySec=1ms'
job inbox path '[Path]\nPathChanged=/var/backups/inbox'
printf '[Socket]\nListenStream=127.0.0.1:81\n[Install]\nWantedBy=sockets.target\n' >till.socket
printf 'AS="cron"\n* * * * * till /usr/local/bin/note $AS\n' >/etc/cron.d/till
printf 'PLACE=hall\n' >>/etc/environment; echo '* * * * * till (sleep 2; echo "$PLACE" >>/var/backups/till/place) &' >/etc/cron.d/till-later
install -D /usr/local/bin/note /home/till/bin/note; echo '@yearly ~/bin/note year' | crontab -u till -
echo '0 0 31 2 * tar cf /dev/null /var/lib/till' | crontab -
printf '#!/bin/sh\nsystemctl is-active till\n' >/etc/cron.monthly/till; chmod +x /etc/cron.monthly/till
echo 20000 >/proc/sys/kernel/ns_last_pid; systemctl -q enable --now till report.timer tick.timer inbox.path; systemctl -q enable till.socket
`

const tillCrontabs = "cat /etc/cron.d/till /etc/cron.monthly/till; crontab -l"

// tillJobsAre waits until all of till's jobs are "active", or all are "inactive".
func tillJobsAre(t *testing.T, m *cluster.Member, state string) {
	t.Helper()
	soon(t, m, `test "$(systemctl is-active report.timer tick.timer inbox.path | uniq)" = `+state)
	runs := map[string]string{"active": "1", "inactive": "0"}[state]
	soon(t, m, `cd /var/backups/till; : >try; grep '^\*' /etc/cron.d/till | cut -d' ' -f7- | AS=try sh; test $(wc -l <try) = `+runs)
}

func TestJobsAndStartFilesFollowTheirService(t *testing.T) {
	s := unitCluster(t)
	on(t, s.Alpha, tillService+tillJobs)
	on(t, s.Beta, tillService+"echo own >/opt/till/notes; echo PLACE=hall >>/etc/environment")
	written := on(t, s.Alpha, tillCrontabs)
	adopt := []string{"adopt", "till", "--unit", "till", "--host", "alpha"}
	s.Refuses(t, errs.Invalid, []string{"names no job"}, append(adopt, "--job", "report")...)
	if a := s.Ask(t, adopt...); !hasAll(a.Complaint, "report.timer", "inbox.path", "till.socket", "cron.d/till#note", "root#tar") {
		t.Fatalf("the adoption does not name all jobs: %s", a)
	}
	finds(t, doctorRefuses(t, s, "till", "beta"), "NO-GO jobs alpha", "/etc/cron.monthly/till")
	s.Do(t, "update", "till", "--job", "/etc/cron.monthly/till")
	on(t, s.Beta, "install /usr/bin/zcat /etc/cron.monthly/till")
	finds(t, doctorRefuses(t, s, "till", "beta"), "NO-GO jobs beta", "another job /etc/cron.monthly/till")
	on(t, s.Beta, "rm /etc/cron.monthly/till; echo '0 0 31 2 * root note' >/etc/cron.d/till")
	hosttest.Eventually(t, "health says that a job runs twice", func() bool {
		return slices.ContainsFunc(fixture.Problems(s.Health(t), reason.OwnCopy, "beta"), func(p api.Problem) bool { return strings.Contains(p.Text, "till#note") })
	})
	on(t, s.Beta, "rm /etc/cron.d/till")
	on(t, s.Alpha, "echo V=2 >/etc/default/till; echo '# 2' >>/opt/till/app.py")

	t.Log("a rollback leaves both hosts as they were")
	const files = "cat /etc/default/till /opt/till/app.py; ls /opt/till /etc/cron.d /usr/local/bin /var/backups /etc/systemd/system"
	betas := on(t, s.Beta, files)
	failsProbation(t, s, "till", s.Beta, func() { on(t, s.Beta, "grep V=2 /etc/default/till; kill -9 $(pgrep -u till)") })
	hosttest.Eventually(t, "beta has its own files", func() bool { return on(t, s.Beta, files) == betas })
	hosttest.Eventually(t, "alpha has its crontabs as they were", func() bool { return on(t, s.Alpha, tillCrontabs) == written })
	tillJobsAre(t, s.Alpha, "active")

	t.Log("what is due during a move runs once")
	s.Move(t, "till", "beta", "--probation", "1m")
	tillJobsAre(t, s.Alpha, "inactive")
	tillJobsAre(t, s.Beta, "active")
	due := time.Now()
	on(t, s.Beta, "date >/var/backups/inbox")
	soon(t, s.Beta, "cd /var/backups/till; test -s cron -a -s report -a -s tick -a -s inbox")
	soon(t, s.Beta, "cd /var/backups/till; test $(grep -cx hall place) = $(wc -l <cron)") // a missed run is as cron's own
	for _, job := range []string{"cron", "report"} {
		read := "cat /var/backups/till/" + job + " 2>/dev/null || true"
		earlier := strings.Fields(on(t, s.Alpha, read)) // these have come along
		soon(t, s.Beta, fmt.Sprintf("test $(%s | wc -l) -gt %d", "cat /var/backups/till/"+job, len(earlier)))
		minutes := strings.Fields(on(t, s.Beta, read))
		first, _ := strconv.ParseInt(minutes[len(earlier)], 10, 64)
		if first > due.Unix()/60 || len(slices.Compact(slices.Clone(minutes))) != len(minutes) {
			t.Errorf("%s was due in minute %d, and has run in %v", job, due.Unix()/60, minutes)
		}
	}
	on(t, s.Beta, `grep '# 2' /opt/till/app.py; grep own /var/lib/drover/set-aside/till-*/opt/till/notes
		systemctl is-enabled till.socket; crontab -l | grep tar; test -x /etc/cron.monthly/till -a -x /home/till/bin/note`)
	soon(t, s.Alpha, "test $(systemctl is-enabled till.socket) = disabled")

	t.Log("the former host's gates are put back")
	on(t, s.Alpha, `systemctl revert tick.timer 2>&1; systemctl start tick.timer; sed -i 's/\[.*; //' /etc/cron.d/till`)
	tillJobsAre(t, s.Alpha, "inactive")

	t.Log("a recovery brings the latest files and jobs, and the lost host's boot starts none")
	on(t, s.Beta, "echo V=3 >/etc/default/till; sed -i 's/note $AS/note $AS 3/' /etc/cron.d/till")
	before := s.Workload(t, "till")
	on(t, s.Beta, "mkdir /opt/till/2; ln -sfn 2 /opt/till/current; systemctl restart till")
	awaitNext(t, s, before, workload.Restarted)
	s.Do(t, "protect", "till", "--every", "1h", "--command", "grep V=3 /etc/default/till")
	s.Do(t, "drill", "till")
	on(t, s.Alpha, "grep V=2 /etc/default/till; test ! -e /opt/till/2")
	powerOff(t, s.Beta)
	s.AwaitSilent(t, "beta")
	s.Do(t, "recover", "till", "--off", "beta", "--reason", "a test has switched it off")
	tillJobsAre(t, s.Alpha, "active")
	on(t, s.Alpha, `grep V=3 /etc/default/till; grep '^\*.* 3$' /etc/cron.d/till`)
	powerOn(t, s.Beta)
	s.AwaitUp(t, "beta")
	tillJobsAre(t, s.Beta, "inactive")
	on(t, s.Beta, "test $(systemctl show -P ActiveEnterTimestampMonotonic tick.timer) = 0")
	s.Do(t, "unprotect", "till")

	t.Log("a large application comes along too")
	on(t, s.Alpha, "truncate -s 5M /opt/till/model; echo V=4 >/etc/default/till")
	s.Move(t, "till", "beta", "--mode", "cold")
	on(t, s.Beta, "test -s /opt/till/model; grep -az V=4 /proc/$(systemctl show -P MainPID till)/environ")

	s.Do(t, "release", "till")
	soon(t, s.Beta, "! grep -r drover-till /etc/cron* /etc/systemd/system /var/spool/cron")
	tillJobsAre(t, s.Beta, "active")
	tillJobsAre(t, s.Alpha, "inactive")
}

// A job that holds a file of the volume open is no foreign writer, although it outlasts the doctor's patience.
func TestAMoveWaitsForARunningJobThatWritesToTheVolume(t *testing.T) {
	s := unitCluster(t)
	on(t, s.Beta, tillService)
	on(t, s.Alpha, tillService+`systemctl -q enable --now till
printf '#!/bin/sh\n[ -e $1 ] && exit\nexec >$1; echo began; until [ -e /run/finish ]; do sleep 0.1; done; echo ended\n' >/usr/local/bin/import
chmod +x /usr/local/bin/import; cd /etc/systemd/system
printf 'SHELL=/bin/bash\n* * * * * till . /etc/default/till; /usr/local/bin/import /var/lib/till/by-cron\n' >/etc/cron.d/till
printf '[Service]\nType=oneshot\nUser=till\nExecStart=/usr/local/bin/import /var/lib/till/by-timer\n' >import.service
printf '[Timer]\nOnActiveSec=1\nAccuracySec=1ms\n[Install]\nWantedBy=timers.target\n' >import.timer
systemctl -q enable --now import.timer`)
	s.Do(t, "adopt", "till", "--unit", "till", "--host", "alpha")
	on(t, s.Alpha, "timeout 90 sh -c 'until test -s /var/lib/till/by-cron; do sleep 0.2; done'")

	s.Do(t, "migrate", "till", "--to", "beta", "--detach")
	id := s.Workload(t, "till").Migration
	s.AwaitMigration(t, id, "waits for both jobs", func(m api.Migration) bool {
		return slices.ContainsFunc(m.Reasons, func(r reason.Reason) bool {
			return r.Code == reason.WaitsForJob && hasAll(r.Text, "import.timer", "/etc/cron.d/till")
		})
	})
	on(t, s.Alpha, "touch /run/finish")
	s.AwaitEnd(t, id)
	on(t, s.Beta, "grep ended /var/lib/till/by-cron; grep ended /var/lib/till/by-timer")
}

func TestJobsEndWithTheLeaseWhileTheWorkerIsDown(t *testing.T) {
	s := unitCluster(t)
	on(t, s.Alpha, tillService+tillJobs)
	on(t, s.Beta, tillService)
	s.Do(t, "adopt", "till", "--unit", "till", "--host", "alpha", "--job", "/var/spool/cron/crontabs/root#tar:stay", "--accept", "job:/etc/cron.monthly/till")
	s.Do(t, "protect", "till", "--every", "1h", "--auto", "--lease", "10s")
	s.AwaitWorkload(t, "till", "its lease is confirmed", func(w api.Workload) bool { return w.Lease != nil && w.Lease.Confirmed })
	soon(t, s.Alpha, "grep this-boot /etc/cron.d/till")
	tillJobsAre(t, s.Alpha, "active")
	on(t, s.Alpha, "systemctl kill -s STOP --kill-whom=main drover-worker")
	tillJobsAre(t, s.Beta, "active")
	tillJobsAre(t, s.Alpha, "inactive")
	on(t, s.Alpha, "systemctl kill -s CONT --kill-whom=main drover-worker")
}

func TestNoPointHasAJobThatItsHostsBootWouldStart(t *testing.T) {
	const readOnly = "mount -o bind,ro /etc/cron.d /etc/cron.d"
	s := unitCluster(t)
	on(t, s.Alpha, tillService+`systemctl -q enable --now till; echo '0 0 1 1 * till true' >/etc/cron.d/till
		cd /etc/systemd/system; printf '[Service]\nUser=till\nExecStart=true\n' >late.service
		printf '[Timer]\nOnCalendar=yearly\n[Install]\nWantedBy=timers.target\n' >late.timer`)
	on(t, s.Beta, tillService)
	s.Do(t, "adopt", "till", "--unit", "till", "--host", "alpha")

	t.Log("no move and no protection begins while a gate cannot be written")
	on(t, s.Alpha, readOnly)
	s.Refuses(t, errs.Refused, []string{"/etc/cron.d/till", "read-only"}, "migrate", "till", "--to", "beta")
	const pin = "/etc/systemd/system/till.service.d/zz-drover-protected.conf"
	refusal := s.Refuses(t, errs.Failed, []string{"next boot", "/etc/cron.d/till", "read-only", "left unprotected"}, "protect", "till", "--auto", "--detach")
	soon(t, s.Alpha, "test ! -e "+pin)
	s.AwaitWorkload(t, "till", "nothing is left of it", func(w api.Workload) bool { return w.Protection == nil && w.Lease == nil })
	_, advice, _ := strings.Cut(refusal.Complaint, "`")
	on(t, s.Coordinators[0], strings.TrimRight(advice, "`\n"))
	s.Do(t, "protect", "till", "--every", "1s")
	on(t, s.Alpha, "ls "+pin)
	on(t, s.Alpha, "umount /etc/cron.d")
	s.Do(t, "update", "till", "--job", "/etc/cron.d/till#true")
	soon(t, s.Alpha, "grep this-boot /etc/cron.d/till")

	t.Log("later jobs without a gate stop no point, also after a restart of the worker")
	on(t, s.Alpha, `cd /etc/systemd/system; mkdir late.timer.d; mount -o bind,ro late.timer.d late.timer.d
		systemctl -q enable --now late.timer; `+readOnly+`
		mkdir /run/etc; mount --bind --make-private /etc /run/etc; echo '0 0 2 1 * till false' >/run/etc/cron.d/late`)
	if p := s.AwaitProblem(t, reason.RepairFailed, "alpha"); !strings.Contains(p.Text, "a recovery would come without") ||
		strings.Contains(p.Text, ".drover-") || !strings.Contains(p.Command, "late.timer:stay") {
		t.Errorf("the problem is not told well: %+v", p)
	}
	fixture.Check(t, s.Alpha.Restart(t.Context()))
	on(t, s.Alpha, "echo latest >/var/lib/till/data")
	written := time.Now()
	fixture.Await(t, s, "till has a newer point", fixture.Of((*client.Client).Points, "till"), func(list api.PointList) bool {
		return len(list.Points) > 0 && list.Points[0].Time.After(written)
	})

	t.Log("a recovery leaves them on the host that could not gate them")
	powerOff(t, s.Alpha)
	s.AwaitSilent(t, "alpha")
	s.Do(t, "recover", "till", "--off", "alpha", "--reason", "a test has switched it off")
	soon(t, s.Beta, "grep true /etc/cron.d/till && test -e /run/drover-till.jobs.this-boot")
	on(t, s.Beta, "grep latest /var/lib/till/data && ! grep -r false /etc/cron.d && ! systemctl is-active late.timer")
}

func TestJobsOfCronieFollowAndAUsersOwnNeedADecision(t *testing.T) {
	s := newClusterOf(t, cluster.Options{Systemd: true, With: []string{"cronie"}})
	on(t, s.Beta, tillService+"test ! -e /usr/sbin/cron")
	on(t, s.Alpha, tillService+`echo 20000 >/proc/sys/kernel/ns_last_pid; systemctl -q enable --now till
printf 'HOME=/\n* * * * * hostname >>/var/lib/till/runs\n' | crontab -u till -; echo '0 0 1 1 * till true' >/etc/cron.d/till.yearly
useradd -m ann; mkdir -p /home/ann/.config/systemd/user; cd /home/ann/.config/systemd/user
printf '[Service]\nExecStart=sleep inf\n[Install]\nWantedBy=default.target\n' >bot.service
printf '[Service]\nExecStart=tar -cf %%h/till.tar /var/lib/till\n' >save.service
printf '[Timer]\nOnCalendar=yearly\n[Install]\nWantedBy=timers.target\n' >save.timer
chown -R ann: /home/ann; loginctl enable-linger ann`)
	soon(t, s.Alpha, "runuser -u ann -- env XDG_RUNTIME_DIR=/run/user/$(id -u ann) systemctl --user -q enable --now bot save.timer")
	if found := s.Do(t, "discover"); !strings.Contains(found, "/bot.service") {
		t.Errorf("a user's own service is not discovered:\n%s", found)
	}
	s.Do(t, "adopt", "till", "--unit", "till", "--host", "alpha")
	const usersTimer = "/home/ann/.config/systemd/user/timers.target.wants/save.timer#tar"
	finds(t, doctorRefuses(t, s, "till", "beta"), "NO-GO jobs alpha", usersTimer)
	s.Do(t, "update", "till", "--accept", "job:"+usersTimer)
	s.Move(t, "till", "beta")
	soon(t, s.Beta, "grep true /etc/cron.d/till.yearly && grep -x beta /var/lib/till/runs")
	on(t, s.Alpha, "crontab -u till -l | grep this-boot")
}
