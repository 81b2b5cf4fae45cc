package programs

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
)

// scribe numbers the lines of its log, which it opens anew for each but the first. It holds a lock file, and has a pid file.
const scribe = `exec 3>> /var/log/scribe.log 4> /run/lock/scribe; echo $$ > /run/scribe.pid
n=0; trap 'n=$((n + 1)); echo $n >> /var/log/scribe.log' USR1
sleep 100000 & while :; do wait; done
`

func TestConfigurationAndSingleFilesMoveAlong(t *testing.T) {
	s := unitCluster(t)
	on(t, s.Alpha, `rm /etc/nginx/sites-enabled/default; echo 'server { listen 80; root /var/www/shop; return 200 shop; }' > /etc/nginx/sites-enabled/shop
		mkdir /var/www/shop; echo page > /var/www/shop/index.html
		echo 20000 > /proc/sys/kernel/ns_last_pid; systemctl start nginx`)
	on(t, s.Beta, `mkdir /etc/systemd/system/nginx.service.d; printf '[Service]\nNice=1\n' > /etc/systemd/system/nginx.service.d/nice.conf`)
	s.Do(t, "adopt", "web", "--unit", "nginx", "--host", "alpha")
	report := doctorRefuses(t, s, "web", "beta")
	finds(t, report, "GO local files", "/etc/nginx", "/var/www/shop")
	finds(t, report, "NO-GO clients", "drover update web --address")
	s.Do(t, "update", "web", "--address", "10.77.0.61/24")
	s.Move(t, "web", "beta")
	on(t, s.Beta, "grep page /var/www/shop/index.html; ip address | grep 10.77.0.61")
	soon(t, s.Beta, "systemctl reload nginx")
	on(t, s.Beta, "nginx -T 2>&1 | grep -q 'return 200 shop'; test ! -e /etc/nginx/sites-enabled/default -a $(systemctl show -P Nice nginx) = 0")
	on(t, s.Beta, "sed -i 's/200 shop/200 sale/' /etc/nginx/sites-enabled/shop")
	s.Move(t, "web", "alpha")
	on(t, s.Alpha, "nginx -T 2>&1 | grep -q 'return 200 sale'")

	t.Log("a service has single files")
	for _, m := range s.Workers {
		for path, text := range map[string]string{
			"/srv/scribe.sh": scribe, "/etc/notes.conf": m.Name, "/etc/systemd/system/scribe.service": "[Service]\nExecStart=/bin/sh /srv/scribe.sh\n",
		} {
			fixture.Check(t, os.WriteFile(m.Path(path), []byte(text), 0o640))
		}
	}
	on(t, s.Beta, "echo own > /var/log/scribe.log; echo older > /var/log/scribe.log.2.gz; chmod 775 /var/log")
	on(t, s.Alpha, "systemctl start scribe")
	lines := 0
	writes := func(m *cluster.Member) {
		t.Helper()
		lines++
		on(t, m, "kill -USR1 $(cat /run/scribe.pid)")
		soon(t, m, fmt.Sprintf(`test "$(cat /var/log/scribe.log* | sort -n)" = "$(seq %d)" && test $(cat /etc/notes.conf) = alpha`, lines))
	}
	soon(t, s.Alpha, "pgrep -P $(cat /run/scribe.pid) sleep")
	writes(s.Alpha)
	on(t, s.Alpha, "mv /var/log/scribe.log /var/log/scribe.log.1") // it has that open
	writes(s.Alpha)
	s.Refuses(t, errs.Invalid, []string{"/etc/notes.conf"}, "adopt", "scribe", "--unit", "scribe", "--host", "alpha", "--volume", "/etc/notes.conf", "--volume", "/etc")
	s.Do(t, "adopt", "scribe", "--unit", "scribe", "--host", "alpha", "--volume", "/etc/notes.conf")
	takePids(t, s.Beta, pidsOf(t, s, "scribe"))
	s.Move(t, "scribe", "beta")
	writes(s.Beta)
	soon(t, s.Alpha, "! test -e /run/scribe.pid")
	s.Do(t, "protect", "scribe", "--every", "1h", "--command", "grep -q alpha /etc/notes.conf /var/log/scribe.log.1")
	newestPoint(t, s, "scribe")
	s.Do(t, "drill", "scribe")
	if said := s.Do(t, "points", "ls", "scribe:/var/log"); !strings.Contains(said, "scribe.log.1") {
		t.Errorf("the point has:\n%s", said)
	}
	s.Do(t, "checkpoint", "scribe", "--dir", "/srv/saved")
	s.Do(t, "stop", "scribe")
	on(t, s.Beta, "echo later >> /var/log/scribe.log")
	s.Do(t, "restore", "scribe", "--host", "beta", "--dir", "/srv/saved")
	on(t, s.Beta, "grep -rq later /var/log/.drover-set-aside*")
	newestPoint(t, s, "scribe")
	s.Do(t, "stop", "scribe")
	on(t, s.Alpha, "echo Nice=1 >> /etc/systemd/system/scribe.service; systemctl daemon-reload")
	s.Do(t, "recover", "scribe")
	s.Do(t, "unprotect", "scribe")
	writes(s.Alpha)

	t.Log("a command has a file mounted")
	on(t, s.Alpha, "echo 1 > /srv/one.conf")
	on(t, s.Beta, "echo beta > /srv/one.conf")
	s.Do(t, "run", "job", "--host", "alpha", "--volume", "/srv/one.conf:/etc/job.conf", "--", "sh", "-c", "exec sleep 100000 3>> /etc/job.conf 4>> /var/log/job.log")
	s.Move(t, "job", "beta")
	s.Do(t, "exec", "job", "--", "sh", "-c", "echo 2 >> /etc/job.conf; echo 3 >> /var/log/job.log")
	s.Do(t, "protect", "job", "--every", "1h", "--command", "sh -c 'grep 2 /etc/job.conf && grep 3 /var/log/job.log && echo 4 >> /var/log/job.log'")
	newestPoint(t, s, "job")
	s.Do(t, "drill", "job")
	s.Do(t, "unprotect", "job")
	s.Move(t, "job", "alpha")
	on(t, s.Alpha, `test "$(cat /srv/one.conf /var/log/job.log | xargs)" = '1 2 3'`)
	soon(t, s.Beta, "test $(cat /srv/one.conf) = beta -a ! -e /etc/job.conf -a ! -e /var/log/job.log -a $(stat -c %a /var/log) = 775")
	on(t, s.Alpha, "sed -i s/1/0/ /srv/one.conf")
	s.Refuses(t, errs.Refused, []string{"was replaced"}, "migrate", "job", "--to", "beta")
}
