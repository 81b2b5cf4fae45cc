package keeper

import (
	"strings"

	"drover/internal/model/workload"
)

// OutputInside is where a tree sees its output directory. Its standard streams are opened there, inside its own mount
// namespace: CRIU cannot dump a descriptor whose mount the tree does not have.
const OutputInside = "/dev/drover"

// Launch describes how to start a tree.
type Launch struct {
	Spec    workload.Spec `json:"spec"`
	Output  string        `json:"output"` // host directory with the files stdout and stderr
	Volumes []Mount       `json:"volumes,omitempty"`
	Mounts  []string      `json:"mounts,omitempty"` // host mounts shown at the same path, outermost first
	Groups  []int         `json:"groups,omitempty"` // supplementary
}

// Mount is a host directory and where the tree sees it.
type Mount struct {
	Host     string `json:"host"`
	Inside   string `json:"inside"`
	ReadOnly bool   `json:"read_only,omitempty"`
}

// plan is what the setup stage gets from the keeper: a Launch with everything resolved.
type plan struct {
	Launch
	Root  string `json:"root"` // mount point of the root in the keeper's mount namespace
	NetNS bool   `json:"net_ns"`
}

// environ returns the command's environment: asked, plus defaults for PATH and HOME.
func environ(asked []string) []string {
	env := append([]string(nil), asked...)
	for _, d := range []string{"PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin", "HOME=/root"} {
		if name, _, _ := strings.Cut(d, "="); valueOf(asked, name) == "" {
			env = append(env, d)
		}
	}
	return env
}

// PathOf returns the PATH in which the command of a tree with that environment is looked up.
func PathOf(env []string) string { return valueOf(environ(env), "PATH") }

// valueOf returns the last value of key in env.
func valueOf(env []string, key string) string {
	v := ""
	for _, e := range env {
		if k, val, ok := strings.Cut(e, "="); ok && k == key {
			v = val
		}
	}
	return v
}
