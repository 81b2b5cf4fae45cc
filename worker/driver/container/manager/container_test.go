package manager

import (
	"strings"
	"testing"

	workerapi "drover/worker/api"
)

func TestASourceNamesNoOtherCgroupOrProgram(t *testing.T) {
	id := strings.Repeat("a", 64)
	good := workerapi.Container{ID: id, Name: "db", Image: id, Runtime: "crun", Cgroup: "/machine.slice/libpod-" + id + ".scope"}
	if err := Validate(&good); err != nil {
		t.Fatal(err)
	}
	for _, spoil := range []func(*workerapi.Container){
		func(c *workerapi.Container) { c.Cgroup = "/system.slice" },
		func(c *workerapi.Container) { c.Cgroup += "/.." },
		func(c *workerapi.Container) { c.ID, c.Cgroup = "", "/" },
		func(c *workerapi.Container) { c.ID = "../" + id },
		func(c *workerapi.Container) { c.Image = "--all" },
		func(c *workerapi.Container) { c.Runtime = "sh" },
		func(c *workerapi.Container) { c.Unit.Name = "../db.service" },
		func(c *workerapi.Container) {
			c.Unit = workerapi.ContainerUnit{Name: "db.service", Cgroup: "/system.slice"}
		},
	} {
		bad := good
		if spoil(&bad); Validate(&bad) == nil {
			t.Errorf("%+v is taken", bad)
		}
	}
}
