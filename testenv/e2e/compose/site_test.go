package compose

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"net/http"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/testenv/cluster"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
	"drover/testenv/rootfs"
)

const (
	address     = "10.77.0.60"
	bucket      = "s3://backups/drover"
	credentials = "backups:\n  endpoint: http://10.77.0.99:9000\n  access_key: drover\n  secret_key: only-for-this-test\n"
)

// site is three hosts with docker, of which the first runs a project, and a client that also has the bucket.
type site struct {
	*fixture.Cluster
	project
	t    *testing.T
	keys []string // that the project has acknowledged
}

func newSite(t *testing.T, p project) *site {
	s := &site{project: p, t: t}
	s.found("", "alpha", "beta", "gamma")
	fixture.Sh(t, s.Alpha.Host, "cp -r /opt/"+p.name+"* /srv; for name in "+strings.Join(p.images, " ")+"; do sh -e /opt/image.sh $name 1; done")
	s.sh(s.Alpha, cmp.Or(p.start, "docker compose up -d"))
	return s
}

// found makes the site's cluster. Its bucket begins as a copy of a directory, unless that is "".
func (s *site) found(objects string, workers ...string) {
	t := s.t
	s3, err := rootfs.S3Server(t.Context(), t.Output())
	fixture.Check(t, err)
	s.Cluster = fixture.New(t, cluster.Options{Workers: workers, With: []string{"docker", "projects"}, Systemd: true})
	fixture.Check(t, s.AddClient(t, "10.77.0.99/24").Install(s3, "/usr/local/bin/minio"))
	hosttest.Run(t, s.Client, "mkdir", "-p", "/srv/s3/backups")
	if objects != "" {
		fixture.Check(t, os.CopyFS(s.Client.Path("/srv/s3/backups"), os.DirFS(objects)))
	}
	_, err = s.Client.Start(t.Context(), "minio", []string{"/usr/local/bin/minio", "server", "--quiet", "--address", "10.77.0.99:9000", "/srv/s3"},
		"MINIO_ROOT_USER=drover", "MINIO_ROOT_PASSWORD=only-for-this-test", "MINIO_BROWSER=off", "MINIO_UPDATE=off", "MINIO_CI_CD=on", "HOME=/root")
	fixture.Check(t, err)
	for _, m := range s.Workers {
		fixture.Check(t, os.WriteFile(m.Path("/etc/drover/offsite.yaml"), []byte(credentials), 0o600))
		fixture.Check(t, os.CopyFS(m.Path("/opt"), os.DirFS("testdata")))
		hosttest.Run(t, m.Host, "systemctl", "disable", "--now", "prometheus-node-exporter") // it is installed only for its image
		hosttest.StartDocker(t, "", m.Host)
	}
}

// foundAnew replaces the cluster by one of a single host, and returns the file with the old one's recovery key.
func (s *site) foundAnew() (key string) {
	text := fixture.Sh(s.t, s.Coordinators[0].Host, "cat $(find /root /etc/drover -name recovery.key)")
	for _, m := range s.Members() {
		fixture.Check(s.t, m.Kill(s.t.Context()))
	}
	s.found(s.Client.Path("/srv/s3/backups"), "gamma")
	fixture.Check(s.t, os.WriteFile(s.Coordinators[0].Path("/root/old.key"), []byte(text), 0o600))
	return "/root/old.key"
}

// sh runs a script in the project's directory.
func (s *site) sh(m *cluster.Member, script string) string {
	s.t.Helper()
	return fixture.Sh(s.t, m.Host, "cd /srv/"+s.name+"; "+script)
}

func (s *site) get(ctx context.Context, path string) (string, error) {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, "http://"+address+path, nil)
	if err != nil {
		return "", err
	}
	resp, err := (&http.Client{Timeout: time.Minute, Transport: &http.Transport{DialContext: s.Client.Dial, DisableKeepAlives: true}}).Do(req)
	if err != nil {
		return "", err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s: %s", path, resp.Status, body)
	}
	return string(body), err
}

// put stores a new key.
func (s *site) put() error {
	key := fmt.Sprint(time.Now().UnixMicro())
	_, err := s.get(s.t.Context(), "/put/"+key)
	if err == nil {
		s.keys = append(s.keys, key)
	}
	return err
}

func (s *site) awaitVersion(want string) {
	s.t.Helper()
	fixture.Until(s.t, "the project answers", func(ctx context.Context) error {
		ctx, cancel := context.WithTimeout(ctx, 5*time.Second)
		defer cancel()
		got, err := s.get(ctx, "/version")
		if err == nil && got != want {
			s.t.Fatalf("its image and settings are %q, not %q", got, want)
		}
		return err
	})
}

// move moves the project while keys are stored. In a live move, no request may fail.
func (s *site) move(from, to *cluster.Member) {
	s.t.Helper()
	ctx, cancel := context.WithCancel(s.t.Context())
	var storing sync.WaitGroup
	defer func() { cancel(); storing.Wait() }()
	storing.Go(func() {
		requests, failed := 0, 0
		for ; wait.Sleep(ctx, 200*time.Millisecond); requests++ {
			if err := s.put(); err != nil {
				if failed++; !s.isCold {
					s.t.Errorf("during the move to %s: %v", to.Name, err)
				}
			}
		}
		s.t.Logf("%d of %d requests have failed", failed, requests)
	})
	how := "--mode=live"
	if s.isCold {
		how = "--fallback=cold"
	}
	said := s.Ask(s.t, "migrate", s.name, "--to", to.Name, how, "--policy", "must-move")
	if s.t.Log(said); said.Code != 0 {
		s.t.FailNow()
	}
	fixture.Sh(s.t, from.Host, `(cd /srv/`+s.name+` && docker compose up -d) || true; test -z "$(docker ps --all --quiet)"`)
}

// works checks the project on its owner after a step.
func (s *site) works(step string, on *cluster.Member, version string) {
	s.t.Helper()
	s.t.Log("after", step)
	s.awaitVersion(version)
	fixture.Until(s.t, "it stores a key", func(context.Context) error { return s.put() })
	list, err := s.get(s.t.Context(), "/list")
	if lost := slices.DeleteFunc(slices.Clone(s.keys), func(key string) bool { return strings.Contains(list, key) }); len(lost) > 0 {
		s.t.Fatalf("%d of %d keys are lost: %v", len(lost), len(s.keys), err)
	}
	s.awaitMembers("run on "+on.Name, func(w api.Workload) bool {
		return w.Owner == on.Name && w.Status.State == workload.Running && fixture.Try(s.t, on.Host, "test", "-d", fmt.Sprint("/proc/", w.Status.Pid)).Code == 0
	})
	fixture.AwaitSh(s.t, on.Host, "it is whole", "set -e; cd /srv/"+s.name+"; docker compose ps; "+s.check)
	fixture.AwaitSh(s.t, s.Client, "its other ports answer", cmp.Or(s.outside, "true"))
	const ids = "docker ps --all --format '{{.Names}} {{.ID}}' | sort"
	if before, after := s.sh(on, ids), s.sh(on, "docker compose up -d >&2; "+ids); before != after {
		s.t.Fatalf("up -d has changed the containers\n%s\nto\n%s", before, after)
	}
	if on.Name != "gamma" { // else the other hosts are lost
		fixture.Await(s.t, s.Cluster, "health is ok", (*client.Client).Health, func(h api.Health) bool { // lateness depends on the machine
			return !slices.ContainsFunc(h.Checks, func(c api.Check) bool { return c.Code != reason.OffsiteLate && c.Code != reason.PointsLate })
		})
	}
}

// awaitMembers waits until something holds for as many workloads as the project has running containers.
func (s *site) awaitMembers(what string, holds func(api.Workload) bool) {
	s.t.Helper()
	fixture.Await(s.t, s.Cluster, "all members "+what, (*client.Client).Workloads, func(all []api.Workload) bool {
		return len(slices.DeleteFunc(slices.Clone(all), func(w api.Workload) bool { return !holds(w) })) == s.running
	})
}

// awaitBucket has points taken, by changes of the protection, until the bucket has all of one instant.
func (s *site) awaitBucket() {
	s.t.Helper()
	for days := range 3 {
		now, instants := time.Now(), map[int64]bool{}
		s.Do(s.t, "protect", s.name, "--detach", "--offsite-keep", fmt.Sprintf("24x1h,%dx1d", 8+days))
		s.awaitMembers("have a new point in the bucket", func(w api.Workload) bool {
			// Only the first point of each second goes there.
			return w.Offsite != nil && w.Newest != nil && w.Offsite.Newest.After(now) && w.Offsite.Newest.Unix() == w.Newest.Time.Unix()
		})
		for _, w := range fixture.Read(s.t, s.Cluster, (*client.Client).Workloads) {
			instants[w.Newest.Time.UnixNano()], instants[w.Offsite.Newest.UnixNano()] = true, true
		}
		if len(instants) == 1 {
			return
		}
	}
	s.t.Fatal("the members' points are never of one instant")
}

func (s *site) reboot(m *cluster.Member) {
	s.t.Helper()
	fixture.Try(s.t, m.Host, "systemctl", "reboot") // the shutdown may end the command
	hosttest.Eventually(s.t, m.Name+" is down", func() bool { return !m.Up() })
	fixture.Check(s.t, m.Kill(s.t.Context()))
	fixture.Check(s.t, m.PowerOn(s.t.Context()))
	s.AwaitUp(s.t, m.Name)
}
