package supervisor

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/coreos/go-systemd/v22/dbus"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/container/manager"
)

// A Quadlet unit cannot be disabled: every host that has its file starts it at a boot. So the file moves with the
// container. The target writes it when the move is over, and the source renames its own.

// retired is the suffix of a unit's files on a host that its container has left.
const retired = manager.Retired

// quadlet lists the files and dependencies of a container's unit. own is empty unless the unit's files can be copied to
// another host ("carried").
type quadlet struct {
	unit
	own    []string // its drop-ins, and last its .container
	shared []string // files that other units may use too: volumes, networks, images, variables
	paths  []string // files that it needs and that are not carried
	others []string // services that it requires and that are not carried
}

func inspectQuadlet(ctx context.Context, c *dbus.Conn, name string) (q quadlet, err error) {
	if q.unit, err = inspectUnit(ctx, c, name); err != nil {
		return q, err
	}
	carried := func(path string) bool { return manager.MayCarry(name, path) }
	if !carried(q.source) || filepath.Ext(q.source) != ".container" || strings.Contains(name, "@") {
		return q, nil
	}
	q.own = slices.DeleteFunc(slices.Concat(q.dropIns, withDropIns(q.source)), func(p string) bool { return !carried(p) })
	for _, path := range q.envFiles {
		if carried(path) {
			q.shared = append(q.shared, path)
		} else {
			q.paths = append(q.paths, path)
		}
	}
	for _, other := range q.requires {
		if !strings.HasSuffix(other, ".service") {
			continue
		}
		u, err := inspectUnit(ctx, c, other)
		switch {
		case err != nil:
			return q, err
		case carried(u.source) && slices.Contains([]string{".volume", ".network", ".image"}, filepath.Ext(u.source)):
			q.shared = append(q.shared, withDropIns(u.source)...)
		case filepath.Ext(u.source) == ".build" || filepath.Ext(u.source) == ".volume" || filepath.Ext(u.source) == ".network":
			q.paths = append(q.paths, u.source) // Quadlet makes no unit without it
		default:
			q.others = append(q.others, other)
		}
	}
	return q, nil
}

// withDropIns returns the drop-ins of one of Quadlet's files, and then the file.
func withDropIns(path string) []string {
	all, _ := filepath.Glob(path + ".d/*.conf") // no unit has a name that is a bad pattern
	return append(all, path)
}

// envFilesOf returns the files of variables without which a container's service does not start.
func envFilesOf(service map[string]any) (all []string) {
	files, _ := service["EnvironmentFiles"].([][]any) // path, whether it may be missing
	for _, f := range files {
		path, _ := f[0].(string)
		if optional, _ := f[1].(bool); !optional {
			all = append(all, path)
		}
	}
	words := strings.Fields(commandLineOf(service))
	for i := 1; i < len(words); i++ {
		if words[i-1] == "--env-file" {
			all = append(all, words[i])
		}
	}
	return all
}

// withQuadlet calls f with the unit of that name, unless the name is "".
func withQuadlet(ctx context.Context, name string, f func(*dbus.Conn, quadlet) error) error {
	if name == "" {
		return nil
	}
	c, err := connect(ctx)
	if err != nil {
		return err
	}
	defer c.Close()
	q, err := inspectQuadlet(ctx, c, name)
	if err != nil {
		return err
	}
	return f(c, q)
}

func finding(refuses bool, fix, format string, args ...any) manager.Finding {
	return manager.Finding{Refuses: refuses, Mend: fix, Detail: fmt.Sprintf(format, args...)}
}

// ExamineContainer returns what manager.Manager.Examine finds, and adds what systemd says of the container's unit.
func ExamineContainer(ctx context.Context, id string, spec workload.Spec) (manager.Report, error) {
	manager, _ := spec.Container()
	r, err := ManagerOf(manager).Mover.Examine(ctx, id, spec)
	if err != nil {
		return r, err
	}
	makers, err := makerOf(ctx, manager, r.Needs.Name, r.Needs.Unit.Name)
	if r.Remarks = append(r.Remarks, makers...); err != nil {
		return r, err
	}
	err = withQuadlet(ctx, r.Needs.Unit.Name, func(_ *dbus.Conn, q quadlet) error {
		r.Needs.UnitFiles, r.Needs.UnitPaths = slices.Concat(q.shared, q.own), q.paths
		r.Requires = q.others
		r.Remarks = append(r.Remarks, q.checkSource(r.Monitor)...)
		return nil
	})
	return r, err
}

// checkSource checks the unit of a running container before a move. monitor is the pid of the container's conmon.
func (q quadlet) checkSource(monitor int) (all manager.Findings) {
	add := func(applies, refuses bool, fix, what string, names ...string) {
		if applies {
			all = append(all, finding(refuses, fix, "the container's unit %s %s%s", q.name, what, strings.Join(names, ", ")))
		}
	}
	const without = "restart it without that"
	add(q.main != monitor, true, manager.FixUnit, "has another main process than its conmon, and may start a second one here")
	add(len(q.bound) > 0, true, without, "ends with another unit (BindsTo=): ", q.bound...)
	add(len(q.sandbox) > 0, true, "restart it with "+strings.Join(q.sandbox, ", "), "gives podman a file system of its own")
	for _, unit := range q.triggers {
		all.Undecided("job:"+unit, "restart it without that unit",
			"the container's unit %s is started by %s, which would stay here", q.name, unit).OnlyMoves = true
	}
	for _, unit := range q.started {
		all.Undecided("unit:"+unit, without, "the container's unit %s starts %s here when it has left (OnSuccess=)", q.name, unit).OnlyMoves = true
	}
	add(true, false, "", "is not started here from the first round on, until the service is back")
	return all
}

// CheckContainer checks whether this host's systemd can take over an incoming container's unit.
func CheckContainer(ctx context.Context, in *workerapi.Container) (all []manager.Finding, err error) {
	if in.Unit.Name != "" && !Booted() {
		return append(all, finding(true, "choose a target with systemd", "the container belongs to %s, and no systemd runs here", in.Unit.Name)), nil
	}
	err = withQuadlet(ctx, in.Unit.Name, func(_ *dbus.Conn, q quadlet) error {
		all = append(all, q.checkTarget(in))
		return nil
	})
	return all, err
}

// checkTarget checks whether this host's unit of the same name can take an incoming container over.
func (q quadlet) checkTarget(in *workerapi.Container) manager.Finding {
	const install = "install the unit here, as it is on the source, and leave it stopped"
	switch name := in.Unit.Name; {
	case q.masked:
		return finding(true, "systemctl unmask "+name, "%s is masked here", name)
	case q.runs():
		return finding(true, "systemctl stop "+name, "%s runs here already", name)
	case q.known && filepath.Join(slicePath(q.slice), q.name) != in.Unit.Cgroup:
		return finding(true, install, "%s is another unit here, or in another slice", name)
	case q.known && len(in.UnitFiles) > 0:
		return finding(false, "compare `systemctl cat "+name+"` on both hosts; remove this one to have the source's come along",
			"this host has its own %s, which takes the container over and decides how it is started next", name)
	case q.known && q.off:
		return finding(false, "systemctl enable "+name+", after the move", "%s takes the container over, and is not started when this host boots", name)
	case q.known:
		return finding(false, "", "%s takes the container over", name)
	case len(in.UnitFiles) == 0:
		return finding(true, install, "systemd has no %s here, and only Quadlet's units from %s come along, but for templates", name, manager.QuadletDir)
	case exists(in.UnitFiles[len(in.UnitFiles)-1]):
		return finding(true, "remove it, or run `systemctl daemon-reload`", "%s is here, and systemd has no %s", in.UnitFiles[len(in.UnitFiles)-1], name)
	}
	for _, path := range in.UnitPaths {
		if !exists(path) {
			return finding(true, "put it here", "%s needs %s, which is not here", in.Unit.Name, path)
		}
	}
	come := slices.DeleteFunc(slices.Clone(in.UnitFiles), exists)
	return finding(false, "", "%s comes along and takes the container over: %s", in.Unit.Name, strings.Join(come, ", "))
}

func exists(path string) bool {
	_, err := os.Lstat(path)
	return err == nil
}

// UnitFiles reads the files that a container's unit takes along.
func (s Service) UnitFiles(ctx context.Context) (all []manager.UnitFile, err error) {
	err = withQuadlet(ctx, s.Unit, func(_ *dbus.Conn, q quadlet) error {
		for _, path := range slices.Concat(q.shared, q.own) {
			info, err := os.Stat(path)
			if err != nil {
				return err
			}
			content, err := os.ReadFile(path)
			if err != nil {
				return err
			}
			all = append(all, manager.UnitFile{Path: path, Mode: info.Mode().Perm(), Content: content})
		}
		return nil
	})
	return all, err
}

// InstallUnit writes a unit's files, unless this host has the unit. It replaces no file.
func (s Service) InstallUnit(ctx context.Context, files []manager.UnitFile) error {
	return withQuadlet(ctx, s.Unit, func(c *dbus.Conn, q quadlet) error {
		if q.known {
			return nil
		}
		for _, f := range files {
			if exists(f.Path) {
				continue
			}
			if err := writeWhole(f.Path, string(f.Content), f.Mode); err != nil {
				return err
			}
			if old, err := os.ReadFile(f.Path + retired); err == nil && slices.Equal(old, f.Content) {
				_ = os.Remove(f.Path + retired) // a leftover file does no harm
			}
		}
		return c.ReloadContext(ctx)
	})
}

// RetireUnit renames the files of a unit whose container has left, so that Quadlet no longer generates it.
func (s Service) RetireUnit(ctx context.Context) error {
	return withQuadlet(ctx, s.Unit, func(c *dbus.Conn, q quadlet) error {
		_ = containers{unit: s.Unit}.awaitMonitor(ctx, s.Name) // the doctor refuses a move back until the monitor has exited
		if len(q.own) == 0 {
			return nil
		}
		for _, path := range q.own {
			if err := os.Rename(path, path+retired); err != nil && !errors.Is(err, fs.ErrNotExist) {
				return err
			}
		}
		return c.ReloadContext(ctx)
	})
}
