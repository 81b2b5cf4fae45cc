package manager

import (
	"cmp"
	"slices"
	"strconv"
	"strings"

	"drover/internal/model/workload"
	"drover/worker/host/mounts"
)

// CheckBundle refuses namespaces, devices, hooks and mounts that a move cannot reproduce. It reads them from the OCI
// bundle and from the running container's mount table. It also adds the masked paths to the report.
func (e *Inspection) CheckBundle() (found Findings, err error) {
	c, cfg, r := e.Container, e.Config, &e.Report
	for _, kind := range []string{"pid", "ipc", "uts", "mount", "cgroup"} {
		if path, has := cfg.Namespace(kind); !has || path != "" && (c.Pod == nil || kind != "ipc" && kind != "uts") {
			found.Refuse("start it with one of its own, on cgroup v2", "the container shares its %s namespace", kind)
		}
	}
	if _, has := cfg.Namespace("user"); has {
		found.Refuse("start it without --userns and --uidmap", "the container has a user namespace")
	}
	if len(cfg.Linux.Devices) > 0 {
		found.Refuse("start it without --device and --privileged", "the container has this host's device %s", cfg.Linux.Devices[0].Path)
	}
	if cfg.HasHooks() {
		found.Refuse("start it without them", "the container has OCI hooks, which a move would not run")
	}
	r.Needs.Masks = map[string]bool{}
	for _, path := range cfg.Linux.MaskedPaths {
		r.Needs.Masks[path] = c.Resolve(path) != ""
	}
	table, err := mounts.Of(strconv.Itoa(c.Pid))
	if err != nil {
		return nil, err
	}
	known := []string{"/", "/dev/console"} // the runtime mounts a terminal there, which is refused as such
	for _, m := range cfg.Mounts {
		known = append(known, c.Resolve(m.Destination))
		if m.Type == "overlay" {
			found.Refuse("mount a directory or a named volume there", "the container has an overlay or an image at %s", m.Destination)
		}
	}
	for _, m := range table {
		switch at := m.Mountpoint; {
		case at == "/" && m.FSType != "overlay":
			found.Refuse("use the storage driver overlay, without a mount_program", "the container's root is on %s", m.FSType)
		case strings.HasSuffix(m.Root, "//deleted") && c.Pod == nil:
			found.Refuse(cmp.Or(c.Manager, workload.Podman)+" restart "+r.Needs.Name+", or move it with --mode cold",
				"container %s still has the earlier %s, which was replaced or deleted on its host", r.Needs.Name, at)
		case propagates(c, m.Optional) || strings.HasSuffix(m.Root, "//deleted") && !slices.Contains(r.Needs.EditedSubPaths, at):
			found.Refuse("start it again, with private mounts", "the container's mount at %s propagates, or its source was deleted", at)
		case !slices.Contains(known, at) && !mounts.Below("/proc", at) && !r.Needs.Masks[at]:
			found.Refuse("give it a --volume of its own", "the container has a mount at %s that its manager does not know", at)
		}
	}
	return found, nil
}

// propagates reports whether a mount receives mount events from the host, given the optional fields of its line in
// mountinfo. Slave mounts count only for podman, because docker makes every container's root and volumes slaves. That
// is harmless until something is mounted in them, and CheckBundle refuses such a mount separately.
func propagates(c Container, optional string) bool {
	return strings.Contains(optional, "shared:") || optional != "" && c.Manager == ""
}
