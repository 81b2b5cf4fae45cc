package prepare

import (
	"testing"

	workerapi "drover/worker/api"
	containers "drover/worker/internal/container/managers"
)

func TestRenumberingLeavesTheFilesOfContainersAlone(t *testing.T) {
	const files = `mkdir -p etc/other 'etc/db [1]' srv/orphan usr/bin var/lib/other home/other/db var/lib/docker/volumes/v var/lib/docker/containers/c
		chown 999 etc/* srv/orphan var/lib/other home/other home/other/db var/lib/docker/volumes/v
		install -o 999 -m 4755 /dev/null usr/bin/tool
		printf '{"MountPoints": {"/a": {"Source": "%s"}, "/b": {"Source": "%s"}, "/c": {"Source": "%s"}}}' "$PWD/etc/db [1]" "$PWD/home/other/db" "$PWD" \
			> var/lib/docker/containers/c/config.v2.json`
	account := workerapi.Account{Name: "other", Home: "/home/other"}
	renumber := func(root string) string {
		r := renumbering{root: root, containers: containers.DataIn(root)}
		return sh(t, root, "{ "+r.changeFiles(account, "-uid 999", "chown -h 500")+`; } | sed "s,$PWD/,," | sort -u`)
	}

	root := t.TempDir()
	sh(t, root, files)
	if listed := renumber(root); listed != "etc/db [1] home/other/db srv/orphan" {
		t.Errorf("it lists %q", listed)
	}
	if got := sh(t, root, "find * -uid 500 | sort; stat -c %a usr/bin/tool"); got != "etc/other home/other usr/bin/tool var/lib/other 4755" {
		t.Errorf("it has changed %q", got)
	}

	root = t.TempDir()
	sh(t, root, files+"\nrm -r var/lib/docker/*")
	if listed, left := renumber(root), sh(t, root, "find . -uid 999"); listed+left != "" {
		t.Errorf("without containers it lists %q, and leaves %q", listed, left)
	}
}
