package kube

import (
	"context"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/container/manager"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
)

// This file finds and checks the PersistentVolumes of workload.Pod.Copies. Package worker/driver/pod copies them.

// The kubelet mounts a volume at volumes/PLUGIN/NAME in the pod's directory, and a subPath of it at
// volume-subpaths/NAME/CONTAINER/INDEX.
const (
	subPaths    = "volume-subpaths"
	csiPlugin   = "kubernetes.io~csi"
	configMaps  = "kubernetes.io~configmap"
	secrets     = "kubernetes.io~secret" //nolint:gosec // it is a directory's name
	projections = "kubernetes.io~projected"
	downwardAPI = "kubernetes.io~downward-api"
)

// podMounts has the mounts of this host, and those of a pod's running containers by their names.
type podMounts struct {
	pod        *manager.Pod
	host       mounts.Table
	containers map[string]mounts.Table
}

func readPodMounts(c manager.Container) (m podMounts, err error) {
	m = podMounts{pod: c.Pod, containers: map[string]mounts.Table{}}
	for _, member := range PodContainers(c) {
		m.containers[member.Name], _ = mounts.Of(strconv.Itoa(member.Pid)) // one that has ended has none
	}
	m.host, err = mounts.Own()
	return m, err
}

// place returns where a path of the host leads.
func (m podMounts) place(path string) mounts.Place {
	p, _ := m.host.Place(mounts.Resolve(path)) // the zero Place holds nothing
	return p
}

// SourceVolumes returns the volumes that are copied out of c's pod, in the order of p.Copies.
func SourceVolumes(c manager.Container, p *workload.Pod) ([]manager.PodVolume, error) {
	if len(p.Copies) == 0 {
		return nil, nil
	}
	m, err := readPodMounts(c)
	if err != nil {
		return nil, err
	}
	return m.findAll(p, copiedFrom)
}

func copiedFrom(c workload.PodCopy) string { return c.From }
func copiedTo(c workload.PodCopy) string   { return c.To }

func (m podMounts) findAll(p *workload.Pod, side func(workload.PodCopy) string) (all []manager.PodVolume, err error) {
	for _, c := range p.Copies {
		dir := m.find(side(c))
		if dir == "" {
			return nil, errs.New(errs.Refused, "the pod has not mounted %s as its volume %s", side(c), c.Volume).
				WithNext("mount that volume in a container that keeps running, or take it out of the pod")
		}
		v, err := manager.NewPodVolume(c.Volume, dir)
		if err != nil {
			return nil, err
		}
		all = append(all, v)
	}
	return all, nil
}

// find returns the directory of a PersistentVolume, or "" unless the pod has that volume mounted.
func (m podMounts) find(volume string) string {
	if filepath.IsAbs(volume) {
		if dir := mounts.Resolve(volume); m.hasHostPath(dir) {
			return dir
		}
		return ""
	}
	top := mounts.Resolve(filepath.Join(m.pod.Dir, "volumes"))
	plugins, _ := os.ReadDir(top) // then it has no volume
	for _, plugin := range plugins {
		dir := filepath.Join(top, plugin.Name(), volume)
		switch plugin.Name() {
		case emptyDirs, configMaps, secrets, projections, downwardAPI: // one of these may have the same name
			continue
		case csiPlugin:
			dir = filepath.Join(dir, "mount")
		}
		if at, is := m.host.At(dir); is && at.Mountpoint == dir {
			return dir
		}
	}
	return ""
}

// hasHostPath reports whether the pod mounts a directory of the host, or a subPath of it.
func (m podMounts) hasHostPath(dir string) bool {
	volume := m.place(dir)
	if volume.Overlaps(m.place(filepath.Dir(m.pod.Dir))) {
		return false
	}
	for _, bound := range m.host.Under(mounts.Resolve(filepath.Join(m.pod.Dir, subPaths))) {
		if volume.Holds(m.place(bound.Mountpoint)) && !volumes.IsSystem(dir) {
			return true
		}
	}
	for name := range m.containers {
		if slices.ContainsFunc(m.uses(name, dir), func(u use) bool { return u.part == "." }) {
			return true
		}
	}
	return false
}

// use is a container's mount of a volume. part is "." or a subPath.
type use struct{ inside, part string }

// uses returns the named container's mounts of the volume in dir.
func (m podMounts) uses(name, dir string) (all []use) {
	volume, table := m.place(dir), m.containers[name]
	for _, mount := range table.Under("/") {
		if p, _ := table.Place(mount.Mountpoint); volume.Holds(p) {
			part, _ := filepath.Rel(volume.Path, p.Path) // both are absolute
			all = append(all, use{mount.Mountpoint, part})
		}
	}
	return all
}

// describe adds to a setup how the named container mounts a volume. If its replacement differs in that, as it does with
// the pod's name in a subPathExpr, the program would not find its files.
func (m podMounts) describe(setup map[string]string, name string, v manager.PodVolume) {
	var all []string
	for _, u := range m.uses(name, v.Dir) {
		all = append(all, filepath.Join(v.Name, u.part)+" at "+u.inside)
	}
	setup["use of volume "+v.Name] = "[" + strings.Join(all, ", ") + "]"
}

// examineCopies adds the copied volumes to the report. It returns where the container has them mounted.
func examineCopies(ctx context.Context, e *manager.Inspection) (inside []string, err error) {
	if len(e.Spec.Pod.Copies) == 0 {
		return nil, nil
	}
	m, err := readPodMounts(e.Container)
	if err != nil {
		return nil, err
	}
	all, err := m.findAll(e.Spec.Pod, copiedFrom)
	if err != nil {
		found, err := manager.AsRefusal(err)
		e.Findings = append(e.Findings, found...)
		return nil, err
	}
	needs := &e.Report.Needs
	needs.CopyBytes = map[string]int64{}
	for _, v := range all {
		m.describe(needs.Setup, e.Container.Name, v)
		for _, u := range m.uses(e.Container.Name, v.Dir) {
			if inside = append(inside, u.inside); !manager.IsDir(filepath.Join(v.Dir, u.part)) {
				e.Refuse("mount its directory instead", "the subPath %s of volume %s is a file, and the kubelet would make a directory for it", u.part, v.Name)
			}
		}
	}
	for _, v := range Carried(e.Spec.Pod, all) {
		if needs.CopyBytes[v.Name], err = manager.SizeOf(ctx, v.Dir); err != nil {
			return nil, err
		}
		e.Note("", "volume %s is copied (%d MiB)", v.Name, needs.CopyBytes[v.Name]>>20)
	}
	return inside, nil
}

// Carried returns those of a pod's volumes that the container with the description p copies. A claim that the pod has
// under two names is copied once.
func Carried(p *workload.Pod, all []manager.PodVolume) (carried []manager.PodVolume) {
	for i, v := range all {
		same := func(c workload.PodCopy) bool { return c.From == p.Copies[i].From && c.To == p.Copies[i].To }
		if p.First && !slices.ContainsFunc(p.Copies[:i], same) {
			carried = append(carried, v)
		}
	}
	return carried
}

// targetVolumes returns the volumes of the replacement pod that receive the copies. It refuses any that is unfit.
func targetVolumes(c manager.Container, inv workerapi.Inventory) ([]manager.PodVolume, error) {
	if len(inv.Spec.Pod.Copies) == 0 {
		return nil, nil
	}
	m, err := readPodMounts(c)
	if err != nil {
		return nil, err
	}
	all, err := m.findAll(inv.Spec.Pod, copiedTo)
	if err != nil {
		return nil, err
	}
	setup, needed := map[string]string{}, map[uint64]int64{}
	for _, v := range all {
		m.describe(setup, c.Name, v)
	}
	found := manager.SameSetup("the pod", setup, inv)
	for _, v := range Carried(inv.Spec.Pod, all) {
		needed[v.Device] += inv.Container.CopyBytes[v.Name]
		if err := m.checkReceives(v, needed[v.Device]); err != nil {
			return nil, err
		}
	}
	return all, manager.Refusal(found)
}

// checkReceives fails unless a volume is writable, has room for so many bytes, and has nothing but directories and the
// empty files that runc has made as mount points.
func (m podMounts) checkReceives(v manager.PodVolume, bytes int64) error {
	var disk unix.Statfs_t
	switch err := unix.Statfs(v.Dir, &disk); {
	case err != nil:
		return errs.New(errs.Failed, "look at the new volume %s in %s: %w", v.Name, v.Dir, err)
	case disk.Flags&unix.ST_RDONLY != 0:
		return errs.New(errs.Refused, "the new volume %s is mounted read-only", v.Name).WithNext("set readOnly in the pod's volumeMounts, and not in its volumes")
	case int64(disk.Bavail)*disk.Bsize < bytes:
		return errs.New(errs.Refused, "the new volume %s lacks room for %d MiB", v.Name, bytes>>20).WithNext("enlarge the claim, or free space on the new node")
	}
	return fs.WalkDir(os.DirFS(v.Dir), ".", func(path string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() {
			return err
		}
		if info, err := d.Info(); err == nil && info.Mode().IsRegular() && info.Size() == 0 && m.isMountPoint(v, path) {
			return nil
		}
		return errs.New(errs.Refused, "the new volume %s is not empty: it has %s", v.Name, path).
			WithCode(errs.VolumeNotEmpty).WithNext("offer only empty PersistentVolumes in its class")
	})
}

// isMountPoint reports whether a container has something mounted on a path of a volume.
func (m podMounts) isMountPoint(v manager.PodVolume, path string) bool {
	for name, table := range m.containers {
		for _, u := range m.uses(name, v.Dir) {
			for _, inner := range table.Under(u.inside) {
				if filepath.Join(u.part, strings.TrimPrefix(inner.Mountpoint, u.inside)) == path {
					return true
				}
			}
		}
	}
	return false
}
