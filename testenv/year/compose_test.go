package year

import (
	"fmt"
	"strconv"
	"strings"

	"drover/coordinator/api"
)

// With -manager compose, box is the running service of the project shop. It also has a service that has ended, and one
// that is stopped. Each update writes its number into the image, the env_file, the bind mount and the stopped service's
// volume. box notes among its data the number of each image that has run on them.

const projectFile = `services:
  box:
    container_name: box
    image: shop
    restart: always
    command: [sh, -c, 'cat /VERSION >> /data/images; exec %s']
    env_file: box.env
    ports: ["7004:7004"]
    volumes: ["data:/data", "./uploads:/uploads"]
    healthcheck: {test: ":", interval: 2s}
    depends_on: {schema: {condition: service_completed_successfully}}
  schema: {image: shop, command: [cat, /VERSION]}
  archive: {image: archive, profiles: [tools], init: true, command: [sleep, inf], volumes: ["archive:/archive"]}
volumes: {data: {}, archive: {}}
`

const (
	inProject = "cd /srv/shop; archive=/var/lib/docker/volumes/shop_archive/_data\n"
	// pullImage stands for `docker compose pull`, and for the edits that go with version $V.
	pullImage = `set ` + ledger + ` /bin/sh /bin/cat /bin/sleep; echo $V > /tmp/VERSION
tar -ch "$@" $(ldd "$@" 2>/dev/null | grep -o '/[^ :]* ' | sort -u) -C /tmp VERSION 2>/dev/null | docker import - shop
echo V=$V > box.env; echo $V > uploads/version
`
	composeUp = "docker compose --progress quiet up -d >&2\n"
)

// writeProject puts the project on its first host, with the service that is stopped.
func (w *world) writeProject(d definition) error {
	w.version = 1
	_, err := w.machine(d.home).sh(w.ctx, "mkdir -p /srv/shop/uploads; V=1; "+inProject+pullImage+
		"cat > compose.yaml <<'END'\n"+fmt.Sprintf(projectFile, d.command(w.old))+`END
		docker tag shop archive; docker compose up -d archive; docker compose stop archive; echo 1 > $archive/version`)
	return err
}

// updateProject gives the project a new image on its owner, as its operator would.
func (s *settling) updateProject() {
	if w, has := s.workloads["box"]; has && s.compose {
		s.version++
		script := fmt.Sprintf("V=%d; ", s.version) + inProject + pullImage + "echo $V > $archive/version; " + composeUp + "docker image prune --force"
		if !s.on(s.machine(w.Owner), script) {
			s.broke(12, "the project cannot be updated on %s", w.Owner)
		}
	}
}

// repeatOneShot starts the one-shot service again, as health advises, if it has gone down with its host.
func (s *settling) repeatOneShot(p api.Problem) {
	const start = "docker start shop-schema-1"
	if strings.Contains(p.Command, "`"+start+"`") && s.intents.has(down, p.Name) && s.due(start) {
		s.on(s.machine(p.Name), start)
	}
}

// freeKeptPort restarts dockerd as health advises, if the host of box has gone down and no container there has a port.
func (s *settling) freeKeptPort(p api.Problem) {
	const restart = "systemctl restart docker"
	owner := s.workloads["box"].Owner
	if strings.Contains(p.Command, "`"+restart+"`") && s.intents.has(down, owner) && s.followed[restart] == 0 {
		s.followed[restart]++
		s.on(s.machine(owner), "docker ps --format '{{.Ports}}' | grep : || "+restart)
		s.trace.count("ports that dockerd had kept", 1)
	}
}

// projectIsWhole checks rule 12. After a recovery or a restore the project may be older, and its host's files newer.
func (s *settling) projectIsWhole() *obstacle {
	w, has := s.workloads["box"]
	if !has || !s.compose {
		return nil
	}
	said, err := s.machine(w.Owner).sh(s.ctx, inProject+"before=$(docker compose --profile tools ps -aq | sort); "+composeUp+`
		[ "$before" = "$(docker compose --profile tools ps -aq | sort)" ] && echo kept || echo recreated
		docker exec box cat /data/images | sort -nC && echo ascending || echo downgraded
		docker compose --profile tools ps -aq | wc -l
		docker exec box sh -c 'echo $V; cat /VERSION /uploads/version'; cat $archive/version`)
	if err != nil {
		return hindered(12, "compose does not work on %s: %s %v", w.Owner, said, err)
	}
	got, want := strings.Join(strings.Fields(said), " "), "kept ascending 3"+strings.Repeat(" "+strconv.Itoa(s.version), 4)
	if got != want && (!s.record.wentBack("box") || !strings.Contains(got, "ascending 3")) {
		s.broke(12, "after up -d on %s, the project's containers, images and versions are %q, not %q", w.Owner, got, want)
	}
	return nil
}
