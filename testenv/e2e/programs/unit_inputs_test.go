package programs

import (
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
)

// wordService answers at its socket unit's socket with its pid and its credential. Its name has a dot, and nothing but its
// socket starts it again. A job with a credential and a handler of failures runs as its user.
const wordService = `cat >/usr/local/bin/word <<'END'
#!/usr/bin/python3
import os, socket
door = socket.socket(fileno=3)
while True:
    with door.accept()[0] as c: c.send(b"%d %s" % (os.getpid(), open(os.environ["CREDENTIALS_DIRECTORY"] + "/word", "rb").read()))
END
printf '#!/bin/sh\ntouch /run/alarm\n' >/usr/local/bin/alarm; chmod +x /usr/local/bin/word /usr/local/bin/alarm
mkdir -p /etc/credstore; printf pumpkin >/etc/credstore/word; printf carrot >/etc/credstore/token; cd /etc/systemd/system
printf '[Socket]\nListenStream=/run/word.sock\n[Install]\nWantedBy=sockets.target\n' >word1.0.socket
printf '[Service]\nUser=word\nLoadCredential=word\nExecStart=/usr/local/bin/word\n' >word1.0.service
printf '[Unit]\nOnFailure=alarm@%%n.service\n[Service]\nType=oneshot\nUser=word\nImportCredential=tok*\nExecStart=grep -v carrot ${CREDENTIALS_DIRECTORY}/token\n' >check.service
printf '[Timer]\nOnCalendar=yearly\n[Install]\nWantedBy=timers.target\n' >check.timer
printf '[Service]\nType=oneshot\nExecStart=/usr/local/bin/alarm\n' >alarm@.service
systemctl daemon-reload; systemctl -q enable --now word1.0.socket check.timer; echo 20000 >/proc/sys/kernel/ns_last_pid; systemctl start word1.0
`

const asksWord = `python3 -c 'import socket; s = socket.socket(socket.AF_UNIX); s.settimeout(5); s.connect("/run/word.sock"); print(s.recv(99).decode())' | grep pumpkin`

func TestAUnitKeepsItsCredentialsAndItsSocket(t *testing.T) {
	s := unitCluster(t)
	for _, m := range s.Workers {
		on(t, m, "useradd -r -u 872 word")
	}
	on(t, s.Alpha, wordService)
	answer := on(t, s.Alpha, asksWord)
	s.Do(t, "adopt", "word", "--unit", "word1.0", "--host", "alpha")

	t.Log("a credential that only this host can read refuses")
	const dropIn = "/etc/systemd/system/word1.0.service.d/sealed.conf"
	on(t, s.Alpha, `mkdir -p /etc/credstore.encrypted $(dirname `+dropIn+`); echo x | systemd-creds encrypt --with-key=host - /etc/credstore.encrypted/seal
		printf '[Service]\nLoadCredentialEncrypted=seal\n' >`+dropIn+`; systemctl daemon-reload`)
	finds(t, doctorRefuses(t, s, "word", "beta"), "NO-GO credentials alpha", "seal of word1.0.service is sealed")
	on(t, s.Alpha, "rm "+dropIn+"; systemctl daemon-reload")

	t.Log("a take-over that fails is a problem until it succeeds")
	const lacking = "/run/systemd/system/word1.0.service.d/lacking.conf"
	on(t, s.Beta, "mkdir -p $(dirname "+lacking+"); printf '[Service]\\nLoadCredential=other:/run/none\\n' >"+lacking)
	failsAs(t, s, errs.Failed, []string{"word has arrived", "does not supervise it"}, "migrate", "word", "--to", "beta")
	if problem := s.AwaitProblem(t, reason.RepairFailed, "beta"); !strings.Contains(problem.Text, "supervision of service word") {
		t.Errorf("the problem is %q", problem.Text)
	}
	on(t, s.Beta, "rm "+lacking)
	s.AwaitNoProblem(t, reason.RepairFailed, "beta")
	s.AwaitNoProblem(t, reason.ArrivalFaulty, "beta")
	soon(t, s.Beta, asksWord+" | grep -x '"+answer+"'")

	t.Log("its job has its credential and its handler")
	on(t, s.Beta, "! systemctl start check.service; test $(systemctl show -P ExecMainStatus check) = 1")
	soon(t, s.Beta, "test -e /run/alarm")

	t.Log("after a crash its socket starts it again")
	soon(t, s.Beta, "systemctl show -P Wants word1.0 | grep word1.0.socket")
	before := s.Workload(t, "word")
	on(t, s.Beta, "systemctl kill -s KILL word1.0")
	soon(t, s.Beta, asksWord)
	awaitNext(t, s, before, workload.Crashed)

	t.Log("and a restart after the next move gets the socket too")
	s.Move(t, "word", "alpha")
	soon(t, s.Alpha, "systemctl is-active word1.0 && systemctl show -P Wants word1.0 | grep word1.0.socket")
	on(t, s.Alpha, "systemctl restart word1.0; "+asksWord)
	soon(t, s.Beta, "! systemctl is-active word1.0.socket")

	t.Log("a socket unit that it requires does not take its address")
	on(t, s.Alpha, "printf '[Unit]\\nRequires=word1.0.socket\\n' >>/etc/systemd/system/word1.0.service; systemctl daemon-reload")
	answer = on(t, s.Alpha, asksWord)
	s.Move(t, "word", "beta")
	soon(t, s.Beta, "systemctl is-active word1.0 && systemctl show -P Wants word1.0 | grep word1.0.socket")
	on(t, s.Beta, asksWord+" | grep -x '"+answer+"'")
}
