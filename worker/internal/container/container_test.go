package container

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"

	workerapi "drover/worker/api"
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
		if got := fmt.Sprint(Refusal(c.remarks())); !strings.Contains(got, want) {
			t.Errorf("%s: got %s; want %s", change, got, want)
		}
	}
}

func TestASourceNamesNoOtherCgroupOrProgram(t *testing.T) {
	id := strings.Repeat("a", 64)
	good := workerapi.Container{ID: id, Name: "db", Image: id, Runtime: "crun", Cgroup: "/machine.slice/libpod-" + id + ".scope"}
	if err := check(&good); err != nil {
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
		if spoil(&bad); check(&bad) == nil {
			t.Errorf("%+v is taken", bad)
		}
	}
}

func TestAHostLacksWhatAContainerTakesFromIt(t *testing.T) {
	here := t.TempDir()
	if found := judgeHost(&workerapi.Container{Paths: []string{here}, Masks: map[string]bool{here: true, here + "/no": false}}); len(found) > 0 {
		t.Errorf("a host that has all: %v", found)
	}
	for _, c := range []workerapi.Container{
		{Paths: []string{here + "/no"}}, {Masks: map[string]bool{here: false}}, {Masks: map[string]bool{here + "/no": true}}, {AppArmor: "nobodys"},
	} {
		if Refusal(judgeHost(&c)) == nil {
			t.Errorf("%+v is taken", c)
		}
	}
}
