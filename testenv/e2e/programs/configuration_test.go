package programs

import (
	"fmt"
	"os"
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/testenv/cluster"
)

// scribe numbers the lines of its log, which it opens anew for each but the first. It holds a lock file, and has a pid file.
const scribe = `exec 3>> /var/log/scribe.log 4> /run/lock/scribe; echo $$ > /run/scribe.pid
n=0; trap 'n=$((n + 1)); echo $n >> /var/log/scribe.log' USR1
sleep 100000 & while :; do wait; done
`

func TestConfigurationIsComparedAndMovesAlong(t *testing.T) {
	s := newStageOf(t, cluster.Options{Systemd: true})
	on(t, s.alpha, `rm /etc/nginx/sites-enabled/default; echo 'server { listen 80; root /var/www/shop; return 200 shop; }' > /etc/nginx/sites-enabled/shop
		mkdir /var/www/shop; echo page > /var/www/shop/index.html
		echo 20000 > /proc/sys/kernel/ns_last_pid; systemctl start nginx`)
	on(t, s.beta, `mkdir /etc/systemd/system/nginx.service.d; printf '[Service]\nNice=1\n' > /etc/systemd/system/nginx.service.d/nice.conf`)
	const etc = "find /etc/nginx* -printf '%p:%m:%l\\n' | sort | cksum"
	betas := on(t, s.beta, etc)
	s.do(t, "adopt", "web", "--unit", "nginx", "--host", "alpha")
	s.refuses(t, errs.Refused, []string{"defaults", "sites-enabled/shop (only on alpha)"}, "migrate", "web", "--to", "beta")
	said := s.ask(t, "doctor", "web", "--to", "beta", "--verbose").out
	if !strings.Contains(said, "nice.conf") || !strings.Contains(said, "drover update web --volume /etc/nginx") {
		t.Fatalf("the doctor says:\n%s", said)
	}
	s.do(t, "update", "web", "--volume", "/etc/nginx")
	said = s.ask(t, "doctor", "web", "--to", "beta", "--verbose").out
	if !strings.Contains(said, "drover update web --volume /var/www/shop`") || !strings.Contains(said, "drover update web --address") {
		t.Fatalf("the doctor says:\n%s", said)
	}
	s.do(t, "update", "web", "--volume", "/var/www/shop", "--address", "10.77.0.61/24")
	s.move(t, "web", "beta")
	on(t, s.beta, "grep page /var/www/shop/index.html; ip address | grep 10.77.0.61")
	soon(t, s.beta, "systemctl reload nginx")
	on(t, s.beta, "nginx -T 2>&1 | grep -q 'return 200 shop'")
	s.move(t, "web", "alpha")
	soon(t, s.beta, fmt.Sprintf(`test "$(%s)" = '%s'`, etc, betas))

	t.Log("a service has single files")
	for _, m := range s.Workers {
		for path, text := range map[string]string{
			"/srv/scribe.sh": scribe, "/etc/notes.conf": m.Name, "/etc/systemd/system/scribe.service": "[Service]\nExecStart=/bin/sh /srv/scribe.sh\n",
		} {
			if err := os.WriteFile(m.Path(path), []byte(text), 0o640); err != nil {
				t.Fatal(err)
			}
		}
	}
	on(t, s.beta, "echo own > /var/log/scribe.log; echo older > /var/log/scribe.log.2.gz; chmod 775 /var/log")
	on(t, s.alpha, "systemctl start scribe")
	lines := 0
	writes := func(m *cluster.Member) {
		t.Helper()
		lines++
		on(t, m, "kill -USR1 $(cat /run/scribe.pid)")
		soon(t, m, fmt.Sprintf(`test "$(cat /var/log/scribe.log* | sort -n)" = "$(seq %d)" && test $(cat /etc/notes.conf) = alpha`, lines))
	}
	soon(t, s.alpha, "pgrep -P $(cat /run/scribe.pid) sleep")
	writes(s.alpha)
	on(t, s.alpha, "mv /var/log/scribe.log /var/log/scribe.log.1") // it has that open
	writes(s.alpha)
	s.refuses(t, errs.Invalid, []string{"/etc/notes.conf"}, "adopt", "scribe", "--unit", "scribe", "--host", "alpha", "--volume", "/etc/notes.conf", "--volume", "/etc")
	s.do(t, "adopt", "scribe", "--unit", "scribe", "--host", "alpha", "--volume", "/etc/notes.conf")
	takePids(t, s.beta, s.pidsOf(t, "scribe"))
	s.move(t, "scribe", "beta")
	writes(s.beta)
	soon(t, s.alpha, "! test -e /run/scribe.pid")
	s.do(t, "protect", "scribe", "--every", "1h", "--command", "grep -q alpha /etc/notes.conf /var/log/scribe.log.1")
	s.newestPoint(t, "scribe")
	s.do(t, "drill", "scribe")
	if said := s.do(t, "points", "ls", "scribe:/var/log"); !strings.Contains(said, "scribe.log.1") {
		t.Errorf("the point has:\n%s", said)
	}
	s.do(t, "checkpoint", "scribe", "--dir", "/srv/saved")
	s.do(t, "stop", "scribe")
	on(t, s.beta, "echo later >> /var/log/scribe.log")
	s.do(t, "restore", "scribe", "--host", "beta", "--dir", "/srv/saved")
	on(t, s.beta, "grep -rq later /var/log/.drover-set-aside*")
	s.newestPoint(t, "scribe")
	s.do(t, "stop", "scribe")
	on(t, s.alpha, "echo Nice=1 >> /etc/systemd/system/scribe.service; systemctl daemon-reload")
	if a := s.ask(t, "recover", "scribe"); a.code != 0 || !strings.Contains(a.complaint, "scribe.service would start with other settings here") {
		t.Fatalf("the recovery says:\n%s%s", a.out, a.complaint)
	}
	s.do(t, "unprotect", "scribe")
	writes(s.alpha)

	t.Log("a command has a file mounted")
	on(t, s.alpha, "echo 1 > /srv/one.conf")
	on(t, s.beta, "echo beta > /srv/one.conf")
	s.do(t, "run", "job", "--host", "alpha", "--volume", "/srv/one.conf:/etc/job.conf", "--", "sh", "-c", "exec sleep 100000 3>> /etc/job.conf 4>> /var/log/job.log")
	s.move(t, "job", "beta")
	s.do(t, "exec", "job", "--", "sh", "-c", "echo 2 >> /etc/job.conf; echo 3 >> /var/log/job.log")
	s.do(t, "protect", "job", "--every", "1h", "--command", "sh -c 'grep 2 /etc/job.conf && grep 3 /var/log/job.log && echo 4 >> /var/log/job.log'")
	s.newestPoint(t, "job")
	s.do(t, "drill", "job")
	s.do(t, "unprotect", "job")
	s.move(t, "job", "alpha")
	on(t, s.alpha, `test "$(cat /srv/one.conf /var/log/job.log | xargs)" = '1 2 3'`)
	soon(t, s.beta, "test $(cat /srv/one.conf) = beta -a ! -e /etc/job.conf -a ! -e /var/log/job.log -a $(stat -c %a /var/log) = 775")
	on(t, s.alpha, "sed -i s/1/0/ /srv/one.conf")
	s.refuses(t, errs.Refused, []string{"was replaced"}, "migrate", "job", "--to", "beta")
}
