package podman

import (
	"bytes"
	"encoding/json"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	workerapi "drover/worker/api"
	"drover/worker/driver/container/manager"
)

func TestOptionsThatCannotMoveAreRefusedByName(t *testing.T) {
	const plain = `{"Name":"db","Image":"1f","OCIRuntime":"crun","HostConfig":{"NetworkMode":"bridge"}}`
	for change, want := range map[string]string{
		`{}`: "<nil>",
		`{"Config":{"Healthcheck":{"Test":["CMD","true"]},"HealthcheckOnFailureAction":"none"}}`: "<nil>",

		`{"Pod":"2e"}`:           "part of a pod",
		`{"OCIRuntime":"runsc"}`: "is run by runsc",
		`{"ProcessLabel":"system_u:system_r:container_t:s0"}`:           "SELinux",
		`{"Config":{"sdNotifyMode":"container","sdNotifySocket":"/n"}}`: "socket to this host's systemd",
		`{"Config":{"HealthcheckOnFailureAction":"restart"}}`:           "podman would restart it",
		`{"HostConfig":{"NetworkMode":"pasta"}}`:                        "network pasta",
	} {
		var c podmanContainer
		for _, text := range []string{plain, change} {
			if err := json.Unmarshal([]byte(text), &c); err != nil {
				t.Fatal(err)
			}
		}
		if got := fmt.Sprint(manager.Refusal(c.check())); !strings.Contains(got, want) {
			t.Errorf("%s: got %s; want %s", change, got, want)
		}
	}
}

// FuzzRecords holds that records name only files of their unit, and that podman's archive gets only its own.
func FuzzRecords(f *testing.F) {
	f.Add([]byte(`{"restart":"on-failure:3","files":{"../x":"eA=="},"unit":[{"path":"/etc/containers/systemd/db.container","mode":420}]}`),
		[]byte(`{"healthcheck":{"Test":["CMD"],"Interval":1000000000}}`))
	f.Add([]byte(`{"files":{},"unit":[{"path":"/etc/containers/systemd/../../passwd"}]}`), []byte(`null`))
	f.Add([]byte(`{"files":{},"unit":[{"path":"/etc/systemd/system/db.service.d/zz-drover.conf"}]}`), []byte(`{}`))
	c := manager.Container{Bundle: f.TempDir(), Unit: workerapi.ContainerUnit{Name: "db.service"}}
	f.Fuzz(func(t *testing.T, records, config []byte) {
		var r manager.Records
		if json.Unmarshal(records, &r) != nil || r.Check(c) != nil || r.Files == nil {
			return
		}
		for _, file := range r.Unit {
			path := filepath.Clean(file.Path)
			dropIn := strings.HasPrefix(path, "/etc/systemd/system/db.service.d/") && filepath.Base(path) != "zz-drover.conf"
			if !dropIn && !strings.HasPrefix(path, manager.QuadletDir+"/") {
				t.Errorf("%s is taken", file.Path)
			}
		}
		r.Files[configFile] = config
		_ = noteForRearm(c, r) // it may refuse
		archive := filepath.Join(c.Bundle, "records.tar")
		if err := writeRecords(archive, r.Files); err != nil {
			t.Fatal(err)
		}
		back, err := readRecords(archive)
		for _, name := range recordFiles {
			if err != nil || !bytes.Equal(back[name], r.Files[name]) {
				t.Errorf("%s has become %q: %v", name, back[name], err)
			}
		}
	})
}

// FuzzInspection reads what podman says of a container, and its bundle.
func FuzzInspection(f *testing.F) {
	f.Add([]byte(`{"Name":"db","State":{"Running":true},"Mounts":[{"Type":"bind","Source":"/a","Destination":"/b"}],"Linux":{"MaskedPaths":["/c"]}}`))
	f.Fuzz(func(_ *testing.T, b []byte) {
		var e examination
		if json.Unmarshal(b, &e.is) == nil && json.Unmarshal(b, &e.Config) == nil {
			e.Findings = e.is.check()
			e.CheckBinds()
			e.is.container().ProvidedMounts(e.Config, "/")
		}
	})
}
