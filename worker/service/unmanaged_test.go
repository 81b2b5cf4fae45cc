package service

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func tcp(at ...string) (all []listeningPort) {
	for _, a := range at {
		all = append(all, listeningPort{At: netip.MustParseAddrPort(a)})
	}
	return all
}

func TestProcessesMakeUpServices(t *testing.T) {
	a, b := strings.Repeat("a", 64), strings.Repeat("b", 64)
	const session = "/user.slice/user-0.slice/session-3.scope"
	for name, c := range map[string]struct {
		ps   []unmanagedProcess
		want []string
	}{
		"a unit counts without a port, and once": {[]unmanagedProcess{
			{Pid: 9, Parent: 1, Cgroup: "/system.slice/system-postgresql.slice/postgresql@17-main.service", Ports: tcp("127.0.0.1:5432")},
			{Pid: 4, Parent: 9, Cgroup: "/system.slice/system-postgresql.slice/postgresql@17-main.service/below"},
			{Pid: 20, Parent: 1, Cgroup: "/system.slice/queue.service"},
		}, []string{"postgresql@17-main.service 9 [127.0.0.1:5432] unit postgresql@17-main.service", "queue.service 20 [] unit queue.service"}},
		"jobs, health checks, workloads and sessions do not": {[]unmanagedProcess{
			{Pid: 2, Cgroup: "/system.slice/logrotate.service"},
			{Pid: 3, Cgroup: "/system.slice/" + a + "-1f.service"},
			{Pid: 4, Cgroup: "/system.slice/adopted.service", Ports: tcp("0.0.0.0:80")},
			{Pid: 5, Cgroup: session, Comm: "vim"},
		}, nil},
		"a server in a session is one program, without its shell": {[]unmanagedProcess{
			{Pid: 5, Parent: 1, Cgroup: session, Comm: "bash"},
			{Pid: 6, Parent: 5, Cgroup: session, Comm: "nginx", Ports: tcp("0.0.0.0:443", "[::]:443", "0.0.0.0:80")},
			{Pid: 7, Parent: 6, Cgroup: session, Comm: "worker", Ports: tcp("0.0.0.0:80")},
		}, []string{"nginx:80 6 [80 443] pid 6"}},
		"a user's own unit counts without a port": {[]unmanagedProcess{
			{Pid: 5, Parent: 4, Cgroup: "/user.slice/user-1000.slice/user@1000.service/app.slice/bot.service"},
			{Pid: 6, Parent: 4, Cgroup: "/user.slice/user-1000.slice/user@1000.service/app.slice/gpg-agent.service"},
			{Pid: 7, Parent: 4, Cgroup: "/user.slice/user-1000.slice/user@1000.service/session.slice/dbus.service"},
			{Pid: 8, Parent: 4, Cgroup: "/user.slice/user-1000.slice/user@1000.service/app.slice/web.service", Comm: "node", Ports: tcp("0.0.0.0:3000")},
		}, []string{"node:3000 8 [3000] pid 8", "user-1000/bot.service 5 []", "user@1000.service 5 [3000] unit user@1000.service"}},
		"what cron has started is not cron": {[]unmanagedProcess{
			{Pid: 5, Parent: 1, Cgroup: "/system.slice/cron.service", Comm: "cron"},
			{Pid: 6, Parent: 5, Cgroup: "/system.slice/cron.service", Comm: "java", Ports: tcp("[::1]:8080")},
		}, []string{"cron.service 5 [[::1]:8080] unit cron.service", "java:8080 6 [[::1]:8080] pid 6"}},
		"a container has its monitor's ports, and stands for its unit": {[]unmanagedProcess{
			{Pid: 5, Parent: 1, Cgroup: "/system.slice/web.service/runtime", Monitors: a, Ports: tcp("0.0.0.0:8080")},
			{Pid: 6, Parent: 5, Cgroup: "/system.slice/web.service/libpod-payload-" + a},
		}, []string{"podman:web 6 [8080] container podman:web"}},
		"the monitor of a workload is none": {[]unmanagedProcess{
			{Pid: 5, Parent: 1, Cgroup: "/machine.slice/libpod-conmon-" + b + ".scope", Monitors: b, Ports: tcp("0.0.0.0:8080")},
		}, nil},
		"other managers' containers are listed, and cannot be adopted": {[]unmanagedProcess{
			{Pid: 5, Cgroup: "/system.slice/docker-" + b + ".scope"},
			{Pid: 6, Cgroup: "/user.slice/user-1.slice/user@1.service/user.slice/libpod-" + b + ".scope/container"},
			{Pid: 7, Cgroup: "/lxc.payload.mail/system.slice/cron.service"},
			{Pid: 8, Cgroup: `/machine.slice/machine-qemu\x2d1\x2dvm.scope/libvirt`},
			{Pid: 9, Cgroup: "/machine.slice/systemd-nspawn@box.service/payload"},
			{Pid: 10, Cgroup: "/kubepods/burstable/pod1/" + b},
		}, []string{"docker:bbbbbbbbbbbb 5 []", "kubernetes:bbbbbbbbbbbb 10 []", "lxc:mail 7 []", "machine:qemu-1-vm 8 []", "nspawn:box 9 []", "podman:bbbbbbbbbbbb 6 []"}},
	} {
		h := hostSurvey{
			Processes: c.ps, Systemd: true, Jobs: map[string]bool{"logrotate.service": true},
			Containers: map[string]string{a: "web"}, Managed: map[string]bool{"adopted.service": true},
		}
		var got []string
		for _, s := range h.Services() {
			got = append(got, strings.TrimSpace(fmt.Sprintln(s.Name, s.Pid, s.Ports, s.Find.Text())))
		}
		if diff := cmp.Diff(c.want, got); diff != "" {
			t.Errorf("%s:\n%s", name, diff)
		}
	}
}

func TestListenersAreToldFromClients(t *testing.T) {
	server, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	client, err := net.ListenPacket("udp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer client.Close()
	var got []string
	for _, port := range listeners(os.Getpid()) {
		got = append(got, port.String())
	}
	if !slices.Contains(got, server.Addr().String()) || slices.Contains(got, client.LocalAddr().String()+"/udp") {
		t.Errorf("with a server at %s and a client at %s, the listeners are %v", server.Addr(), client.LocalAddr(), got)
	}
	udp := map[uint64]listeningPort{}
	readTable(strings.NewReader("sl\n 7: 00000000:0035 00000000:0000 07 0:0 0:0 0 0 0 4711 2\n"), true, 32768, 60999, udp)
	if udp[4711].String() != "53/udp" {
		t.Errorf("a name server is read as %v", udp)
	}
}
