package sockets

import (
	"strings"
	"testing"
	"time"

	"drover/internal/errs"
	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
)

// diary gets its socket from systemd. For each client it adds a line to a file in each of its directories, which it then closes.
const diary = `cat >/usr/local/bin/diary <<'END'
#!/usr/bin/python3
import os, socket
listener = socket.socket(fileno=3)
while True:
    with listener.accept()[0] as client:
        for kind in "STATE", "LOGS", "CACHE":
            with open(os.environ[kind + "_DIRECTORY"] + "/visits", "a+") as file:
                file.write("visit\n")
                file.seek(0)
                client.sendall(b"%d " % len(file.readlines()))
END
chmod +x /usr/local/bin/diary; cd /etc/systemd/system
printf '%s\n' '[Service]' ExecStart=/usr/local/bin/diary DynamicUser=yes StateDirectory=diary LogsDirectory=diary CacheDirectory=diary >diary.service
printf '%s\n' '[Socket]' ListenStream=8081 '[Install]' WantedBy=sockets.target >diary.socket
ip addr add 10.77.0.50/24 dev eth0; systemctl -q enable --now diary.socket`

func TestASocketActivatedUnitWithADynamicUserLeavesNothingBehind(t *testing.T) {
	c := fixture.New(t, cluster.Options{Systemd: true})
	visits := func(on *cluster.Member, count string) {
		t.Helper()
		if got := fixture.Sh(t, on.Host, "nc -d 10.77.0.50 8081"); strings.TrimSpace(got) != count+" "+count+" "+count {
			t.Fatalf("its directories on %s have %q visits, want %s each", on.Name, got, count)
		}
	}
	fixture.Sh(t, c.Alpha.Host, diary)
	visits(c.Alpha, "1")
	c.Do(t, "adopt", "diary", "--host", "alpha", "--unit", "diary", "--address", "10.77.0.50/24")
	c.Do(t, "prepare", "beta")
	c.Move(t, "diary", "beta")
	visits(c.Beta, "2")
	c.Move(t, "diary", "alpha")
	visits(c.Alpha, "3")

	c.Do(t, "protect", "diary", "--every", "1h")
	fixture.Check(t, c.Alpha.Kill(t.Context()))
	c.AwaitSilent(t, "alpha")
	c.Do(t, "recover", "diary", "--off", "alpha", "--reason", "a power cut")
	visits(c.Beta, "4")
	c.Do(t, "restart", "diary")
	visits(c.Beta, "5")

	back := time.Now()
	fixture.Check(t, c.Alpha.PowerOn(t.Context()))
	c.AwaitWell(t, back)
	fixture.AwaitSh(t, c.Alpha.Host, "the former host has given up the socket", "! systemctl -q is-active diary.socket && ! systemctl -q is-enabled diary.socket")
	c.Move(t, "diary", "alpha")
	visits(c.Alpha, "6")
	c.Do(t, "restart", "diary")
	visits(c.Alpha, "7")
}

func TestAUnitThatHasShutItselfIntoAChrootMovesOnlyCold(t *testing.T) {
	c := fixture.New(t, cluster.Options{Systemd: true})
	fixture.Sh(t, c.Alpha.Host, `mkdir /srv/jail; cat >/etc/systemd/system/jail.service <<'END'
[Service]
ExecStart=python3 -c 'import os, time; os.chroot("/srv/jail"); os.chdir("/"); os.setuid(33); time.sleep(1e6)'
END
systemctl start jail`)
	fixture.AwaitSh(t, c.Alpha.Host, "it has given up root", "pgrep -u 33 python3")
	c.Do(t, "adopt", "jail", "--host", "alpha", "--unit", "jail", "--volume", "/srv/jail")
	c.Do(t, "prepare", "beta")
	c.Refuses(t, errs.Refused, []string{"has no /proc"}, "migrate", "jail", "--to", "beta")
	c.Move(t, "jail", "beta", "--fallback", "cold")
	fixture.AwaitSh(t, c.Beta.Host, "it has given up root", "pgrep -u 33 python3")
	c.Do(t, "update", "jail", "--accept", "files-only:jail")
	c.Do(t, "protect", "jail", "--every", "1h")
	if why := c.Points(t, "jail").Points[0].Contents.FilesOnly; !strings.Contains(why, "has no /proc") {
		t.Errorf("its point has only files because of %q", why)
	}
}
