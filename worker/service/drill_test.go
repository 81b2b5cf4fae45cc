package service

import (
	"strings"
	"testing"
	"time"

	"drover/internal/crypto/keyring"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// www answers requests for one page, which is a file.
const www = `
import socket
s = socket.socket(); s.setsockopt(socket.SOL_SOCKET, socket.SO_REUSEADDR, 1); s.bind(("0.0.0.0", 8080)); s.listen()
open("/www/ready", "w").close()
while True:
    c, _ = s.accept()
    try:
        page = c.recv(4096).split(b" ")
        if len(page) > 1:
            ok = page[1] == b"/greeting"
            c.sendall(b"HTTP/1.0 " + (b"200 OK" if ok else b"404 Not Found") + b"\r\n\r\n" + open("/www/greeting", "rb").read())
    except OSError:
        pass
    c.close()
`

func TestADrillTouchesNothing(t *testing.T) {
	bed, sites := newSites(t, "alpha")
	alpha := sites[0]
	before := snapshotOf(t, bed)
	alpha.sh("mkdir /srv/www; echo hello > /srv/www/greeting")
	alpha.do(step{Do: "start", Epoch: 1, Spec: workload.Spec{
		Name: "www", Kind: workload.Run, Command: []string{"python3", "-c", www},
		Volumes: []workload.Volume{{Host: "/srv/www", Inside: "/www"}},
	}})
	alpha.until("test -e /srv/www/ready")
	key := keyring.NewSecret()
	point := alpha.do(step{Do: "points", Name: "www", Epoch: 1, Dir: "/root/points", Count: 1, Grace: time.Second, Key: key}).Point
	alpha.sh("echo changed > /srv/www/greeting")
	living := snapshotOf(t, bed)
	report := alpha.do(step{Do: "drill", Name: "www", Drill: workerapi.DrillRequest{Dir: point.Dir, Key: key, Probes: []workerapi.Probe{
		{TCP: "8080"}, {HTTP: "8080/greeting"}, {Command: []string{"sh", "-c", "cat /www/greeting; echo drilled > /www/greeting && echo drilled > /srv/www/greeting"}},
	}}}).Drill
	if report.Error != "" || report.Answered == 0 || report.Answered < report.Restored || len(report.Probes) != 3 || report.Probes[2].Said != "hello" {
		t.Errorf("the report is %+v", report)
	}
	if now := alpha.sh("cat /srv/www/greeting"); now != "changed" {
		t.Errorf("the workload's file says %q", now)
	}
	nothingLeft(t, bed, living)
	for why, c := range map[string]struct {
		probe workerapi.Probe
		says  string
	}{
		"nobody listens":  {workerapi.Probe{TCP: "81"}, "refused"},
		"no such page":    {workerapi.Probe{HTTP: "8080/none"}, "404"},
		"a failing probe": {workerapi.Probe{Command: []string{"sh", "-c", "echo it hurts; exit 3"}}, "it hurts"},
	} {
		r := alpha.do(step{Do: "drill", Name: "www", Drill: workerapi.DrillRequest{Dir: point.Dir, Key: key, Probes: []workerapi.Probe{c.probe}, Within: time.Second}}).Drill
		if !strings.Contains(r.Error, c.says) || r.Answered != 0 {
			t.Errorf("%s: the report is %+v", why, r)
		}
	}
	alpha.do(step{Do: "rm", Name: "www", Force: true})
	alpha.sh("rm -r /root/points /srv/www")
	nothingLeft(t, bed, before)
}

func TestAWorkloadIsProbedWhereItRuns(t *testing.T) {
	bed, sites := newSites(t, "alpha")
	alpha := sites[0]
	before := snapshotOf(t, bed)
	alpha.sh("mkdir /srv/www; echo hello > /srv/www/greeting")
	alpha.do(step{Do: "start", Epoch: 1, Spec: workload.Spec{
		Name: "www", Kind: workload.Run, Command: []string{"python3", "-c", www},
		Volumes: []workload.Volume{{Host: "/srv/www", Inside: "/www"}},
	}})
	ask := func(within time.Duration, all ...workerapi.Probe) workerapi.ProbeReport {
		t.Helper()
		return alpha.do(step{Do: "probe", Name: "www", Probe: workerapi.ProbeRequest{Probes: all, Within: within}}).Probe
	}
	r := ask(time.Minute, workerapi.Probe{HTTP: "8080/greeting"}, workerapi.Probe{Command: []string{"cat", "/www/greeting"}})
	if r.Error != "" || len(r.Probes) != 2 || r.Probes[1].Said != "hello" {
		t.Errorf("the report is %+v", r)
	}
	if r := ask(time.Second, workerapi.Probe{TCP: "81"}); !strings.Contains(r.Error, "refused") || r.Next == "" {
		t.Errorf("nobody listens: %+v", r)
	}
	alpha.do(step{Do: "stop", Name: "www", Grace: time.Second})
	if r := ask(time.Minute, workerapi.Probe{TCP: "8080"}); !strings.Contains(r.Error, "exited") {
		t.Errorf("it has ended: %+v", r)
	}
	alpha.do(step{Do: "rm", Name: "www", Force: true})
	alpha.sh("rm -r /srv/www")
	nothingLeft(t, bed, before)
}
