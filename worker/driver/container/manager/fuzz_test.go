package manager

import (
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
		if c.Unit = (workerapi.ContainerUnit{Name: unit, Cgroup: unitGroup}); Validate(&c) != nil {
			return
		}
		if len(id) != 64 || strings.Contains(id+unit, "/") || strings.HasPrefix(name, "-") || !strings.Contains(group, id) ||
			!filepath.IsLocal("."+group) || !filepath.IsLocal("."+unitGroup) || !strings.HasSuffix(unitGroup, unit) ||
			!slices.Contains([]string{"crun", "runc"}, filepath.Base(runtime)) {
			t.Errorf("%+v is taken", c)
		}
	})
}
