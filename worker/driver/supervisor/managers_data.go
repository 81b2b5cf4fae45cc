package supervisor

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
)

// ManagerData lists where a host has the files of containers, whose owners' numbers are those of their images.
type ManagerData struct {
	Stores []string // the managers' directories, with images, layers and named volumes
	Binds  []string // host paths that containers mount, whether they run or not
}

// storePatterns match the usual directories of managers, also of those that drover does not support.
var storePatterns = []string{
	"/var/lib/docker", "/var/lib/containers", "/var/lib/containerd", "/var/lib/kubelet", "/var/lib/rancher", "/var/lib/machines",
	"/var/lib/lxc", "/var/lib/incus", "/var/snap/docker", "/var/snap/lxd", "/home/*/.local/share/containers", "/home/*/.local/share/docker",
}

// DataIn reads the managers' files, so that they need not run. root is the prefix of all paths; "" except in tests.
func DataIn(root string) (d ManagerData) {
	var docker struct {
		Store string `json:"data-root"`
	}
	readJSON(root+"/etc/docker/daemon.json", &docker)
	patterns := slices.Clone(storePatterns)
	if docker.Store != "" {
		patterns = append(patterns, docker.Store)
	}
	for _, store := range glob(root, patterns...) {
		if entries, _ := os.ReadDir(store); len(entries) > 0 {
			d.Stores = append(d.Stores, store)
		}
		for _, file := range glob(store, "/containers/*/config.v2.json", "/storage/*-containers/*/userdata/config.json") {
			var config struct {
				MountPoints map[string]struct{ Source string } // docker's
				Mounts      []struct{ Source string }          // podman's
			}
			readJSON(file, &config)
			for _, m := range config.MountPoints {
				d.Binds = append(d.Binds, m.Source)
			}
			for _, m := range config.Mounts {
				d.Binds = append(d.Binds, m.Source)
			}
		}
	}
	d.Binds = slices.DeleteFunc(d.Binds, func(path string) bool { return !filepath.IsAbs(path) })
	d.Binds = slices.Compact(slices.Sorted(slices.Values(d.Binds)))
	return d
}

func glob(prefix string, patterns ...string) (all []string) {
	for _, pattern := range patterns {
		found, _ := filepath.Glob(prefix + pattern) // a bad pattern matches nothing
		all = append(all, found...)
	}
	return all
}

// readJSON leaves v as it is if the file is missing or damaged.
func readJSON(file string, v any) {
	text, _ := os.ReadFile(file)
	_ = json.Unmarshal(text, v)
}
