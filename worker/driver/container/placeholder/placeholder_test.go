package placeholder

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

func TestOnlyAContainerThatWaitsForItsTreeNeedsDrover(t *testing.T) {
	bin, waiting := t.TempDir(), filepath.Join(t.TempDir(), "with space")
	if err := os.Mkdir(waiting, 0o700); err != nil {
		t.Fatal(err)
	}
	for path, name := range map[string]string{filepath.Join(bin, "runc"): "runc", filepath.Join(waiting, Name): "drover"} {
		if err := os.WriteFile(path, []byte("#!/bin/sh\necho "+name+` "$@"`), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	for config, want := range map[string]string{
		`{"annotations":{"drover.seat":"` + waiting + `"},"linux":{"cgroupsPath":"/docker/1"}}`:               "drover " + waiting + " start 1",
		`{"annotations":{"a":"b","drover.seat":"/gone"},"linux":{"cgroupsPath":"system.slice:docker:1"}}`:     "runc --systemd-cgroup start 1",
		`{"process":{"env":["X={\"drover.seat\":\"` + waiting + `\",\"cgroupsPath\":\"a:b:c\"}"]},"root":{}}`: "runc start 1",
	} {
		cmd := exec.Command("sh", "-c", runcScript, "runc", "start", "1")
		cmd.Dir, cmd.Env = t.TempDir(), []string{"PATH=/of-the-shim:" + bin + ":" + os.Getenv("PATH")}
		if err := os.WriteFile(filepath.Join(cmd.Dir, "config.json"), []byte(config), 0o600); err != nil {
			t.Fatal(err)
		}
		if got, err := cmd.CombinedOutput(); err != nil || strings.TrimSpace(string(got)) != want {
			t.Errorf("with %s the call is %q, not %q: %v", config, got, want, err)
		}
	}
}

func TestWithoutAnUsherNothingStarts(t *testing.T) {
	d := Dir(t.TempDir())
	for verb, refused := range map[string]bool{"create": true, "start": true, "exec": true, "kill": false, "delete": false, "ps": false} {
		if done, err := d.answer(call{"--root", "/run/runc", verb, "1"}); (err != nil) != refused || done && err == nil {
			t.Errorf("%s: done %t, %v", verb, done, err)
		}
	}
}

func TestPathsThatJSONWouldChangeDoNotFit(t *testing.T) {
	for path, fits := range map[string]bool{"/var/lib/docker": true, "/mnt/big disk/d-1": true, "": false, "/a&b": false, `/a"b`: false} {
		if Fits(path) != fits {
			t.Errorf("%q fits: %t", path, !fits)
		}
	}
}
