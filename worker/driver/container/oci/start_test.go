package oci

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"testing"

	v1 "github.com/opencontainers/image-spec/specs-go/v1"

	"drover/internal/model/workload"
)

func TestAnImageFillsInWhatASpecLeavesOpen(t *testing.T) {
	root := t.TempDir()
	if err := errors.Join(os.Mkdir(root+"/etc", 0o755), os.Symlink("/etc/users", root+"/etc/passwd"),
		os.WriteFile(root+"/etc/users", []byte("app:x:70:71::/home/app:/bin/sh\n"), 0o644),
		os.WriteFile(root+"/etc/group", []byte("staff:x:50:\n"), 0o644)); err != nil {
		t.Fatal(err)
	}
	list := strings.Fields
	full := v1.ImageConfig{User: "app", Entrypoint: list("enter"), Cmd: list("serve"), Env: list("A=1"), WorkingDir: "../a/b"}
	for _, c := range []struct {
		asked workload.Spec
		image v1.ImageConfig
		want  string
	}{
		{image: full, want: "[enter serve] 70:71 [HOME=/home/app A=1] /a/b"},
		{workload.Spec{Command: list("sh"), User: "0", Env: list("A=2"), Dir: "/etc"}, full, "[sh] 0 [A=2] /etc"},
		{image: v1.ImageConfig{User: "9:staff", Cmd: list("sh")}, want: "[sh] 9:50 [HOME=/] /"},
		{image: v1.ImageConfig{User: "daemon", Cmd: list("sh")}, want: "unable to find user daemon"},
		{image: v1.ImageConfig{WorkingDir: "/etc/group", Cmd: list("sh")}, want: "not a directory"},
		{want: "has no command"},
	} {
		s, err := Complete(c.asked, c.image, root)
		if got := fmt.Sprintln(s.Command, s.User, s.Env, s.Dir, err); !strings.Contains(got, c.want) {
			t.Errorf("got %s, want %s", got, c.want)
		}
	}
	if !isDirectory(root + "/a/b") {
		t.Error("the working directory was not made in the root")
	}
}
