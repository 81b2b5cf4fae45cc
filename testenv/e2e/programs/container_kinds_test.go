package programs

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"drover/internal/errs"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// talker answers each client's first word, and from then on speaks only when it gets SIGUSR1.
const talker = `use Socket qw(:all); $any = pack_sockaddr_in6(7, IN6ADDR_ANY);
socket(U, AF_INET6, SOCK_DGRAM, 0); bind(U, $any); socket(L, AF_INET6, SOCK_STREAM, 0); bind(L, $any); listen(L, 1);
accept(T, L); $peer = recv(U, $word, 9, 0);
$SIG{USR1} = sub { $n++; send(U, "$n\n", 0, $peer); syswrite(T, "$n\n") }; kill USR1 => $$; sleep 1 while 1`

// moveContainerFlows has a container speak first after each move. That reaches a client only by the host's NAT entry.
func moveContainerFlows(t *testing.T) {
	s := podmanCluster(t, false)
	hosttest.Image(t, s.Alpha.Host, "perl", "/usr/bin/perl", on(t, s.Alpha, "echo /usr/lib/*/perl-base"))
	hosttest.Run(t, s.Client, "ip", "address", "add", "fd77::1/64", "dev", "eth0", "nodad")
	for i, m := range s.Workers {
		on(t, m, fmt.Sprintf("ip address add fd77::%d/64 dev eth0 nodad; podman network create --subnet 10.89.0.0/24 --subnet fd89::/64 both", i+2))
	}
	for _, prefix := range []string{containerAddress + "/24", "fd77::60/64"} {
		hosttest.Run(t, s.Alpha.Host, append(strings.Fields("podman run -d --replace --name db --network both -p 77:7 -p 77:7/udp perl perl -e"), talker)...)
		s.Do(t, "adopt", "db", "--container", "podman:db", "--host", "alpha", "--address", prefix)
		address := net.JoinHostPort(strings.Split(prefix, "/")[0], "77")
		tcp := fixture.Dial(t, s.Client, address)
		udp, err := s.Client.Dial(t.Context(), "udp", address)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { udp.Close() })
		fmt.Fprint(udp, "hello")
		for n := 1; n <= 3; n++ {
			if to := s.Workers[(n+1)%2]; n > 1 {
				s.Move(t, "db", to.Name)
				on(t, to, "podman kill --signal USR1 db")
			}
			for _, conn := range []net.Conn{tcp, udp} {
				_ = conn.SetDeadline(time.Now().Add(hosttest.Patience)) // the read says what is wrong
				word, err := bufio.NewReader(conn).ReadString('\n')
				if err := wants(n, strings.TrimSpace(word), err); err != nil {
					t.Fatalf("word %d by %s from %s: %v", n, conn.LocalAddr().Network(), address, err)
				}
			}
		}
		s.Do(t, "rm", "--force", "db")
	}
}

// moveContainerSegment moves a container whose processes play in System V memory.
func moveContainerSegment(t *testing.T) {
	s := podmanCluster(t, false)
	hosttest.Install(t, "./testenv/victims/shm", "/usr/local/bin/shm", s.Alpha.Host)
	hosttest.Image(t, s.Alpha.Host, "shm", "/usr/local/bin/shm")
	on(t, s.Alpha, "podman run -d --name db --log-driver k8s-file shm /usr/local/bin/shm -kind sysv -key 77 -say 100ms")
	s.Do(t, "adopt", "db", "--container", "podman:db", "--host", "alpha")
	for _, to := range []*cluster.Member{s.Beta, s.Alpha} {
		s.Move(t, "db", to.Name)
		before := on(t, to, "podman logs --tail 1 db")
		hosttest.Eventually(t, "they play on", func() bool {
			now := on(t, to, "podman logs --tail 1 db")
			return now != before && strings.Contains(now, `"faults":0`)
		})
	}
	s.Do(t, "rm", "--force", "db")
}

// moveContainerUnits moves the container of a unit that does not come along, and rolls one of Quadlet's back.
func moveContainerUnits(t *testing.T) {
	s := podmanCluster(t, true)
	adopt := []string{"adopt", "db", "--container", "podman:db", "--host", "alpha"}
	unit := on(t, s.Alpha, "podman create --name db --runtime runc small sleep inf >&2; podman generate systemd --new --name --restart-policy always db")
	install := "cat > /etc/systemd/system/db.service <<'END'\n" + unit + "\nEND\nsystemctl daemon-reload"
	on(t, s.Alpha, install+"; systemctl start db")
	s.Do(t, adopt...)
	s.Refuses(t, errs.Refused, []string{"systemd has no db.service here"}, "migrate", "db", "--to", "beta")
	on(t, s.Beta, install)
	s.Move(t, "db", "beta")
	awaitUnit(t, s.Beta)
	rollsBack(t, s, s.Alpha)
	awaitUnit(t, s.Beta)
	skipsStart(t, s.Alpha, "db")
	s.Do(t, "rm", "--force", "db")
	s.Do(t, "rearm", "db", "--host", "alpha", "--old-data")
	for _, m := range s.Workers {
		hosttest.Eventually(t, "the unit is given back", func() bool { return on(t, m, "systemctl show -P DropInPaths db") == "" })
		hasNoContainer(t, m)
		on(t, m, "rm /etc/systemd/system/db.service; systemctl daemon-reload")
	}

	on(t, s.Alpha, startQuadlet)
	s.Do(t, adopt...)
	rollsBack(t, s, s.Beta)
	awaitUnit(t, s.Alpha)
	hosttest.Eventually(t, "beta has nothing of the unit", func() bool {
		return on(t, s.Beta, "ls -d /etc/containers/systemd/d* /etc/systemd/system/db.* /sys/fs/cgroup/*/db.service 2>/dev/null || true") == ""
	})
	s.Move(t, "db", "beta")
	awaitUnit(t, s.Beta)
	if end := on(t, s.Beta, "systemctl stop db; systemctl show -P Result db; podman ps --all --quiet; systemctl start db"); end != "success" {
		t.Errorf("systemctl stop has ended as %s", end)
	}
}

// moveTail follows the doctor's advice on a program that would not survive a dump.
func moveTail(t *testing.T) {
	s := podmanCluster(t, false)
	for name, option := range map[string]string{"watches": "", "polls": "---disable-inotify"} {
		on(t, s.Alpha, "podman run -d --name "+name+" -v /v small sh -c 'echo > /v/f; exec tail -F /v/f "+option+"'")
		s.Do(t, "adopt", name, "--container", "podman:"+name, "--host", "alpha")
	}
	s.Move(t, "polls", "beta")
	s.Refuses(t, errs.Refused, []string{"interrupts its wait for inotify"}, "migrate", "watches", "--to", "beta")
}
