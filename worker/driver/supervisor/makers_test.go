package supervisor

import "testing"

func TestAServiceThatCreatesAContainerIsRecognised(t *testing.T) {
	for text, want := range map[string]bool{
		"ExecStartPre=-/usr/bin/docker rm db\nExecStart=/usr/bin/docker run --rm --name db redis": true,
		"ExecStart=/bin/sh -c 'docker rm -f db; docker container run -d --name=db redis'":         true,
		"Environment=NAME=db\nExecStart=docker create --name ${NAME} redis":                       true,
		"#!/bin/sh\nN=\"db\"\nexec docker run --name \"$N\" redis":                                true,
		"ExecStart=/usr/bin/docker start --attach db":                                             false,
		"ExecStart=/usr/bin/docker run --name db2 redis":                                          false,
		"ExecStart=/usr/bin/docker run --name backup tool db":                                     false,
		"ExecStart=/usr/bin/podman run --name db redis":                                           false,
		"# ExecStart=/usr/bin/docker run --name db redis":                                         false,
		"docker run --name": false,
	} {
		if got := creates(text, "docker", "db"); got != want {
			t.Errorf("%q: %v", text, got)
		}
	}
}
