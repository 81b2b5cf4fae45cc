package programs

import (
	"testing"

	"drover/internal/errs"
	"drover/internal/model/workload"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
)

const startQuadlet = `mkdir -p /etc/containers/systemd/db.container.d; cd /etc/containers/systemd
echo '[Volume]' > data.volume
echo SECRET=1 > db.env; chmod 600 db.env
printf '[Service]\nRestart=always\n' > db.container.d/restart.conf
cat > db.container <<END
[Container]
ContainerName=db
Image=localhost/small
Exec=redis-server --protected-mode no --dir /data --appendonly yes --appendfsync always
PublishPort=6379:6379
Volume=data.volume:/data
EnvironmentFile=db.env
[Install]
WantedBy=multi-user.target
END
systemctl daemon-reload; systemctl start db`

// awaitUnit returns when db.service looks after the container db on a host, with nothing of drover's in its way.
func awaitUnit(t *testing.T, m *cluster.Member) {
	t.Helper()
	hosttest.Eventually(t, "db.service has its container on "+m.Name, func() bool {
		return on(t, m, "for p in ActiveState MainPID Restart DropInPaths; do systemctl show -P $p db; done") ==
			"active\n"+on(t, m, "podman inspect db -f '{{.State.ConmonPid}}' 2>&1 || true")+"\nalways"
	})
}

func TestAContainerTakesItsQuadletUnitAlong(t *testing.T) {
	s := podmanCluster(t, true)
	on(t, s.Alpha, startQuadlet)
	const files = `find /etc/containers/systemd /etc/systemd/system/db.* -type f -printf '%P %m %s\n' 2>/dev/null | sort`
	want := on(t, s.Alpha, files)
	s.Refuses(t, errs.Refused, []string{"looked after by podman"}, "adopt", "db", "--unit", "db", "--host", "alpha")
	s.Do(t, "adopt", "db", "--container", "podman:db", "--host", "alpha", "--address", containerAddress+"/24")
	ask := redisClient(t, s, containerAddress, 0)
	if err := ask(1); err != nil {
		t.Fatal(err)
	}
	for i, from := range s.Workers {
		to := s.Workers[1-i]
		s.Move(t, "db", to.Name)
		awaitUnit(t, to)
		if got := on(t, to, files); got != want {
			t.Fatalf("%s has the files\n%s\nand not\n%s", to.Name, got, want)
		}
		if err := ask(i + 2); err != nil {
			t.Fatal(err)
		}
		on(t, from, "! systemctl is-failed db && ! systemctl start db && [ -f /etc/containers/systemd/db.container.moved ]")
		hasNoContainer(t, from)
	}

	w := s.Workload(t, "db")
	on(t, s.Alpha, `[ $(cat /run/db.cid) = $(podman inspect db -f '{{.Id}}') ]; podman exec db redis-cli set kept yes
		kill -9 $(podman inspect db -f '{{.State.Pid}}')`)
	awaitNext(t, s, w, workload.Crashed)
	hosttest.Eventually(t, "systemd has started it again, with its data", func() bool {
		return on(t, s.Alpha, "podman exec db redis-cli get kept 2>&1 || true") == "yes"
	})
	s.Move(t, "db", "beta") // the new container, under the old address
	awaitUnit(t, s.Beta)
	if kept := hosttest.Run(t, s.Client, "redis-cli", "-h", containerAddress, "get", "kept"); kept != "yes" {
		t.Errorf("it has %q", kept)
	}
	s.Do(t, "release", "db")
	awaitUnit(t, s.Beta)
	s.Do(t, "rearm", "db", "--host", "alpha", "--old-data")
	hosttest.Eventually(t, "alpha has neither the unit nor a drop-in", func() bool {
		return on(t, s.Alpha, "ls /etc/systemd/system/db.* 2>/dev/null || systemctl show -P LoadState db") == "not-found"
	})
}
