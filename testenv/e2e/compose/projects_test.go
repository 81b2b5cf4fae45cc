package compose

import (
	"strings"
	"testing"

	"drover/internal/model/reason"
	"drover/testenv/cluster"
	"drover/testenv/internal/fixture"
)

// project is one of the folders in testdata. Its scripts run in its directory.
type project struct {
	name     string
	images   []string // the first is updated
	settings string   // the file that has GREETING
	running  int      // containers
	isCold   bool
	// losesCluster says that the recovery has nothing but the bucket and the recovery key.
	losesCluster bool
	start        string // instead of docker compose up -d
	check        string // must succeed on its owner after each step
	outside      string // must succeed on the client then
}

func TestAPhotoServerOfCompose(t *testing.T) {
	project{
		name: "photos", images: []string{"app", "redis", "postgres"}, settings: ".env", running: 4,
		start: "chown nobody .; chmod 750 .; docker compose up -d",
		check: `test -s library/keys -a -s postgres/PG_VERSION -a "$(stat -c '%U %a' .)" = 'nobody 750'`,
	}.lives(t)
}

func TestAFileServerOfComposeWithAUnit(t *testing.T) {
	project{
		name: "files", images: []string{"app", "nginx"}, settings: "env/app.env", running: 3, losesCluster: true,
		start: "DOCKER_BUILDKIT=0 docker compose build; mv files.service /etc/systemd/system; systemctl enable --now files",
		check: "systemctl is-enabled files; systemctl is-active files; test -s web/Dockerfile; docker compose exec cron test -s /data/keys -a -s /crontabs/root",
	}.lives(t)
}

func TestAGitServerOfComposeBehindAProxy(t *testing.T) {
	project{
		name: "forge", images: []string{"forge", "nginx"}, settings: "server.env", running: 3,
		start:   "docker compose up -d; docker compose exec proxy sh -c 'echo renewed > /acme.json'",
		check:   `grep renewed proxy/acme.json; docker compose exec proxy sh -c "echo $$ >> /acme.json"; grep -x $$ proxy/acme.json`,
		outside: "git ls-remote --exit-code git://" + address + "/data",
	}.lives(t)
}

func TestAnApplicationOfComposeWithAOneShot(t *testing.T) {
	project{
		name: "shop", images: []string{"app", "redis", "migrations", "archive"}, settings: "../shop-settings/app.env", running: 2,
		start: `docker compose --profile archive up -d; docker compose exec archive sh -c 'for d in /data /anonymous ""; do echo kept > $d/file; done'
			docker compose stop archive; touch log/earlier`,
		check: `for d in /data /anonymous ""; do docker cp shop-archive-1:$d/file - | tar -xO | grep kept; done
			docker image inspect archive migrations; test -e log/earlier; docker compose exec app cat /run/secrets/token`,
	}.lives(t)
}

func TestAMonitoringStackOfCompose(t *testing.T) {
	project{
		name: "monitoring", images: []string{"app", "prometheus", "node-exporter"}, settings: "dashboard.env", running: 4, isCold: true,
		outside: `busybox wget -qO- 'http://` + address + `:9090/api/v1/query?query=node_load1' | grep node-exporter`,
	}.lives(t)
}

// lives takes the project through all that its user may do. No step edits or copies a file, except for the update.
func (p project) lives(t *testing.T) {
	s := newSite(t, p)
	alpha, beta := s.Alpha, s.Beta
	s.Do(t, "adopt", p.name, "--address", address+"/24")
	s.awaitVersion("1 one")
	fixture.Check(t, s.put())

	s.move(alpha, beta)
	s.works("a move", beta, "1 one")

	s.sh(beta, "sh /opt/image.sh "+p.images[0]+" 2; sed -i s/GREETING=one/GREETING=two/ "+p.settings+"; docker compose up -d")
	s.works("an update", beta, "2 two")

	s.move(beta, alpha)
	s.works("the way back", alpha, "2 two")

	s.Do(t, "protect", p.name, "--every", "1h", "--to", "beta", "--offsite", bucket, "--offsite-every", "1s")
	s.restartDocker(alpha)
	s.works("a restart of dockerd", alpha, "2 two")

	s.reboot(alpha)
	s.works("a reboot", alpha, "2 two")

	s.awaitBucket()
	for _, m := range s.Workers[:2] {
		fixture.Check(t, m.Kill(t.Context()))
	}
	s.AwaitSilent(t, "alpha")
	s.AwaitSilent(t, "beta")
	how := []string{"--point", "0s"}
	if p.losesCluster {
		how = []string{"--from", bucket, "--recovery-key", s.foundAnew()}
	}
	t.Log(s.Do(t, append([]string{"recover", p.name, "--off", "alpha", "--reason", "a test has switched it off"}, how...)...))
	s.works("a recovery from the bucket", s.Member(t, "gamma"), "2 two")

	fixture.Check(t, alpha.PowerOn(t.Context()))
	s.sh(alpha, `systemctl start docker; docker compose up -d || docker ps --all --quiet | xargs -r docker start || true; test -z "$(docker ps --quiet)"`)
}

// restartDocker restarts dockerd. That may start a container before the one whose network it joins, and then leaves it
// down (moby issue 50326). Health must say so, and its advice must help.
func (s *site) restartDocker(m *cluster.Member) {
	s.t.Helper()
	s.sh(m, "systemctl restart docker")
	const tooEarly = `docker ps -aq -f status=exited | xargs -r docker inspect -f '{{.Name}} {{.State.Error}}' | awk '/cannot join network/ { print substr($1, 2) }'`
	for name := range strings.FieldsSeq(s.sh(m, tooEarly)) {
		if p := s.AwaitProblem(s.t, reason.ServiceDown, m.Name); !strings.Contains(p.Command, "drover start "+name) {
			s.t.Fatalf("dockerd has not started %s, and health says: %s → %s", name, p.Text, p.Command)
		}
		s.t.Log(s.Do(s.t, "start", name))
	}
}
