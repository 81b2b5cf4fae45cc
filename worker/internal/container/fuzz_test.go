package container

import (
	"bytes"
	"encoding/json"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	workerapi "drover/worker/api"
)

// FuzzDescription holds that a description which passes leads to no other path, and to no option of a command.
func FuzzDescription(f *testing.F) {
	id := strings.Repeat("a", 64)
	f.Add(id, "db", "crun", "/machine.slice/libpod-"+id+".scope", "", "")
	f.Add(id, "db", "/usr/bin/runc", "/system.slice/db.service/libpod-payload-"+id, "db.service", "/system.slice/db.service")
	f.Fuzz(func(t *testing.T, id, name, runtime, group, unit, unitGroup string) {
		c := workerapi.Container{ID: id, Image: id, Name: name, Runtime: runtime, Cgroup: group}
		if c.Unit = (workerapi.ContainerUnit{Name: unit, Cgroup: unitGroup}); check(&c) != nil {
			return
		}
		if len(id) != 64 || strings.Contains(id+unit, "/") || strings.HasPrefix(name, "-") || !strings.Contains(group, id) ||
			!filepath.IsLocal("."+group) || !filepath.IsLocal("."+unitGroup) || !strings.HasSuffix(unitGroup, unit) ||
			!slices.Contains([]string{"crun", "runc"}, filepath.Base(runtime)) {
			t.Errorf("%+v is taken", c)
		}
	})
}

// FuzzRecords holds that records name only files of their unit, and that podman's archive gets only its own.
func FuzzRecords(f *testing.F) {
	f.Add([]byte(`{"restart":"on-failure:3","files":{"../x":"eA=="},"unit":[{"path":"/etc/containers/systemd/db.container","mode":420}]}`),
		[]byte(`{"healthcheck":{"Test":["CMD"],"Interval":1000000000}}`))
	f.Add([]byte(`{"files":{},"unit":[{"path":"/etc/containers/systemd/../../passwd"}]}`), []byte(`null`))
	f.Add([]byte(`{"files":{},"unit":[{"path":"/etc/systemd/system/db.service.d/zz-drover.conf"}]}`), []byte(`{}`))
	c := Container{Bundle: f.TempDir(), Unit: workerapi.ContainerUnit{Name: "db.service"}}
	f.Fuzz(func(t *testing.T, records, config []byte) {
		var r Records
		if json.Unmarshal(records, &r) != nil || r.Check(c) != nil || r.Files == nil {
			return
		}
		for _, file := range r.Unit {
			path := filepath.Clean(file.Path)
			dropIn := strings.HasPrefix(path, "/etc/systemd/system/db.service.d/") && filepath.Base(path) != "zz-drover.conf"
			if !dropIn && !strings.HasPrefix(path, QuadletDir+"/") {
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
		if json.Unmarshal(b, &e.is) == nil && json.Unmarshal(b, &e.cfg) == nil {
			e.remarks = e.is.remarks()
			e.binds()
			e.is.container().provided(e.cfg, "/")
		}
	})
}
