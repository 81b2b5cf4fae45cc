package criu

import (
	"slices"
	"strings"

	"drover/engine"
	"drover/engine/image"
)

// hasSamePath reports whether an external resource of a dump is a mount that the tree shares with its host.
func hasSamePath(external string) bool { return strings.Contains(external, "]:"+engine.SamePath) }

// samePaths returns CRIU's external mappings for the mounts that the dumped tree shared with its host. Each maps to the
// same path on this host. Mounts that the caller already lists in mapped are skipped.
func samePaths(images string, mapped []string) (external []string, err error) {
	keys, err := image.MountKeys(images, engine.SamePath)
	for _, key := range keys {
		key = "mnt[" + key + "]:"
		if !slices.ContainsFunc(mapped, func(e string) bool { return strings.HasPrefix(e, key) }) {
			external = append(external, key+strings.TrimSuffix(strings.TrimPrefix(key, "mnt["+engine.SamePath), "]:"))
		}
	}
	return external, err
}
