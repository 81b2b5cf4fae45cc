package doctor

import (
	"os"
	"path"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
	"drover/internal/linux/socktab"
	workerapi "drover/worker/api"
	"drover/worker/internal/host/hostmounts"
	"drover/worker/internal/host/mounts"
	"drover/worker/internal/tree/cgroup"
)

// readMounts reads what this host and the tree have mounted.
func (l *inspection) readMounts(root int) (err error) {
	if !l.spec.SeesMounts() {
		return nil
	}
	if l.host, err = mounts.Own(); err == nil {
		l.tree, err = mounts.Of(strconv.Itoa(root))
	}
	return err
}

// onHost reports whether an open file is in a file system that this host has mounted, too, and that does not go with
// the tree.
func (l *inspection) onHost(link string) bool {
	var st unix.Stat_t
	if unix.Stat(link, &st) != nil {
		return false
	}
	for _, m := range l.host {
		if unix.Mkdev(uint32(m.Major), uint32(m.Minor)) == st.Dev {
			return true
		}
	}
	return false
}

// usedMounts lists the mounts of the host that the tree's files and volumes are in.
func (l *inspection) usedMounts() (used []string) {
	if l.tree == nil {
		return nil
	}
	ofHost := hostmounts.Common(l.spec, l.tree, l.host)
	add := func(file string) {
		for _, m := range ofHost {
			if mounts.Below(m, file) && !slices.Contains(used, m) {
				used = append(used, m)
			}
		}
	}
	for _, f := range l.inv.Files {
		add(f.Path)
	}
	for _, s := range l.inv.Sockets {
		add(s)
	}
	for _, m := range hostmounts.Restricted(l.tree) {
		add(m)
	}
	for _, v := range l.spec.Volumes {
		add(path.Dir(v.Inside))
		if v.Found {
			add(v.Inside)
		}
	}
	slices.Sort(used)
	return used
}

// layout describes the target's side of a mount point that the tree uses.
type layout struct {
	here  bool // there is something at the path
	apart bool // a file system is mounted there
	fits  bool // the enclosing file system has that path too, beneath any local mounts
}

func (p *place) lookAtMounts(inv workerapi.Inventory) error {
	if len(inv.Mounts) == 0 {
		return nil
	}
	here, err := mounts.Own()
	if err != nil {
		return err
	}
	p.mounts = map[string]layout{}
	for i, path := range inv.Mounts {
		var at layout
		_, err := os.Lstat(path)
		at.here = err == nil
		if m, ok := here.At(path); ok {
			at.apart = m.Mountpoint == path
		}
		outer := "/"
		for _, o := range inv.Mounts[:i] {
			if mounts.Below(o, path) {
				outer = o
			}
		}
		if dir, err := mounts.Bare(outer); err == nil {
			at.fits = unix.Faccessat(dir, "."+strings.TrimPrefix(path, strings.TrimSuffix(outer, "/")), unix.F_OK, 0) == nil
			unix.Close(dir)
		}
		p.mounts[path] = at
	}
	return nil
}

// judgeMounts checks for the file systems that the tree uses. An ordinary directory will do if it has the tree's files.
func judgeMounts(f *findings, inv workerapi.Inventory, p place) {
	for _, path := range inv.Mounts {
		switch {
		case lacks(inv, p, path):
			f.no("mounts", "mount here what "+inv.Host+" has at "+path, "%s is a file system of its own on %s, which the workload uses; it is not mounted here", path, inv.Host)
		case !p.mounts[path].fits:
			f.no("mounts", "mount the same directories as on "+inv.Host, "%s lies in a file system that is mounted here and not on %s", path, inv.Host)
		}
	}
	for _, s := range p.sockets {
		f.no("sockets", "end that program, or start the workload with a directory of its own there: `drover run NAME --run own -- COMMAND`, or a volume",
			"another program here listens at %s, as the workload does", s)
	}
}

// lacks reports whether a file system that the tree uses is missing here, and files of the tree with it.
func lacks(inv workerapi.Inventory, p place, mount string) bool {
	at := p.mounts[mount]
	return !at.here || !at.apart && slices.ContainsFunc(inv.Files, func(f workerapi.File) bool {
		_, here := p.files[f.Path]
		return !here && mountOf(inv, f.Path) == mount
	})
}

// mountOf returns which of the mounts that the tree uses a file is in, "" if it is in none.
func mountOf(inv workerapi.Inventory, file string) (path string) {
	for _, m := range inv.Mounts { // inner ones follow
		if mounts.Below(m, file) {
			path = m
		}
	}
	return path
}

// lookAtUnixSockets finds local programs that listen at the tree's socket paths, which a restore would take from them.
// It ignores leftovers of the same workload.
func (p *place) lookAtUnixSockets(inv workerapi.Inventory) {
	if len(inv.Sockets) == 0 || !inv.Spec.SeesMounts() {
		return
	}
	bound, err := socktab.BoundUnix(proc.ThisThread)
	if err != nil {
		return
	}
	var left map[string]bool // of that workload
	for _, s := range bound {
		if !slices.Contains(inv.Sockets, s.Name) || slices.Contains(p.sockets, s.Name) {
			continue
		}
		if left == nil {
			left = p.socketsOf(inv.Workload)
		}
		if s.Listening && !left[socketName(s.Inode)] {
			p.sockets = append(p.sockets, s.Name)
		}
	}
}

// socketsOf lists the sockets that a workload of this host has.
func (p *place) socketsOf(name string) map[string]bool {
	all := map[string]bool{}
	for _, w := range p.here {
		if w.Name != name || w.Cgroup == "" {
			continue
		}
		pids, _ := cgroup.Group(w.Cgroup).Pids()
		for d := range proc.Descriptors(pids...) {
			if object := d.Object(); object != "" {
				all[object] = true
			}
		}
	}
	return all
}
