package manager

import (
	"cmp"
	"context"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"

	"github.com/vishvananda/netlink"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/files/mirror"
	"drover/worker/files/volumes"
	"drover/worker/host/mounts"
)

// Inspection collects the Report and the findings of one inspection of a running container.
type Inspection struct {
	Findings
	Report    Report
	Spec      workload.Spec
	Container Container
	Config    Config
}

// NewSource begins the inspection of a container. It fails if the container does not run; the error then has the
// container's name, and advises statusCommand.
func NewSource(spec workload.Spec, c Container, name, statusCommand string) (Inspection, error) {
	if c.Pid == 0 {
		return Inspection{}, errs.New(errs.Conflict, "container %s does not run", name).WithNext("see `%s`", statusCommand)
	}
	cfg, err := c.Config()
	return Inspection{Spec: spec, Container: c, Config: cfg, Report: Report{Monitor: c.Monitor}}, err
}

// Run runs a manager's own steps in order, checks the bind mounts, and returns the report with all findings.
func (e *Inspection) Run(ctx context.Context, steps ...func(context.Context) error) (Report, error) {
	for _, step := range steps {
		if err := step(ctx); err != nil {
			return Report{}, errs.New(errs.KindOf(err), "look at container %s: %w", e.Report.Needs.Name, err)
		}
	}
	e.CheckBinds()
	e.checkHostMounts()
	e.Report.Remarks, e.Report.Needs.FilesOnly = e.Findings, e.whyNoDump()
	return e.Report, nil
}

// CheckRule refuses a container because of an option that it was created with.
type CheckRule struct {
	Applies  bool
	What     string // completes the sentence "container NAME ..."
	Fix      string // the advice
	LiveOnly bool   // a cold move is still possible
}

// ApplyRules returns a refusal for each rule that applies to the named container.
func ApplyRules(name string, rules []CheckRule) (found Findings) {
	for _, rule := range rules {
		if rule.LiveOnly {
			rule.Fix += ", or move it with --mode cold"
		}
		if rule.Applies {
			found = append(found, Finding{Refuses: true, Live: rule.LiveOnly, Detail: "container " + name + " " + rule.What, Mend: rule.Fix})
		}
	}
	return found
}

// PortBinding is an address of the host at which docker or podman publishes a container's port.
type PortBinding struct {
	HostIP   string `json:"HostIp"`
	HostPort string
}

// PublishedPorts returns the host's ports in a manager's table of bindings, whose keys have the form "80/tcp".
func PublishedPorts(bindings map[string][]PortBinding) (all []workerapi.Listener) {
	for _, inner := range slices.Sorted(maps.Keys(bindings)) {
		for _, p := range bindings[inner] {
			port, _ := strconv.Atoi(p.HostPort)
			all = append(all, workerapi.Listener{Proto: filepath.Base(inner), Address: cmp.Or(p.HostIP, "0.0.0.0"), Port: port})
		}
	}
	return all
}

// MeasureLayers notes the sizes of the image and of the writable layer.
func (e *Inspection) MeasureLayers(ctx context.Context, image int64) (err error) {
	if e.Container.Layer == "" { // it was refused for that
		return nil
	}
	e.Report.Needs.ImageBytes = image
	e.Report.Needs.LayerBytes, err = SizeOf(ctx, e.Container.Layer)
	return err
}

// SizeOf returns the bytes of the files in a directory.
func SizeOf(ctx context.Context, path string) (int64, error) {
	dir, err := os.Open(path)
	if err != nil {
		return 0, err
	}
	defer dir.Close()
	return mirror.Size(ctx, mirror.Volume{Dir: dir, Skip: func(string) bool { return false }})
}

// NotePorts warns if the container publishes ports, and the workload has no address that moves with it.
func (e *Inspection) NotePorts() {
	if len(e.Report.Needs.Ports) > 0 && e.Spec.Address == "" {
		e.Note("adopt it with --address, and have clients use that", "its published ports will be at the target's address")
		e.SetCode(errs.PortsStay)
	}
}

// CheckBinds adds the container's bind mounts to the report, and says of each whether its files move along. It refuses
// a writable mount that the spec does not list as a volume, because only the user knows who owns those files.
func (e *Inspection) CheckBinds() {
	spec := e.Spec.WithFound(e.Report.Volumes)
	for _, m := range e.Config.Mounts {
		if !m.IsBind() {
			continue
		}
		in := func(dir string) bool { return mounts.Below(mounts.Resolve(dir), mounts.Resolve(m.Source)) }
		_, comes := e.Report.Needs.Secrets[filepath.Clean(m.Source)]
		managers := e.Container.IsManagers(m.Source) // as /etc/hosts, which the target's manager makes anew
		b := Bind{Host: m.Source, Inside: e.Container.Resolve(m.Destination), Carried: managers || comes || slices.ContainsFunc(spec.Carried(), in)}
		if e.Report.Binds = append(e.Report.Binds, b); b.Carried {
			continue
		}
		e.Report.Needs.Paths = append(e.Report.Needs.Paths, m.Source)
		if m.Has("ro", "rro") || holdsNoData(m.Source) || slices.ContainsFunc(spec.Shared(), in) {
			e.Note("", "%s does not move: the container gets the target's", m.Source)
			continue
		}
		dir := m.Source
		if info, err := os.Stat(dir); err == nil && !info.IsDir() {
			dir = filepath.Dir(dir)
		}
		fix := "adopt it with --volume " + dir + " if all of that is the container's, or with --volume " + dir + ":shared if every host has it"
		code := errs.NeedsVolume
		if volumes.IsSystem(dir) || volumes.IsSystem(mounts.Resolve(dir)) {
			fix = dir + " belongs to the host and cannot move: give the container a named volume instead"
			code = ""
		}
		e.Refuse(fix+"; or mount it with :ro", "container %s may write this host's %s", e.Report.Needs.Name, m.Source)
		e.SetCode(code)
	}
}

// FixNetwork is the advice for a container whose network cannot move.
const FixNetwork = "start it in a bridge network with published ports, or with --network host; adopt it with --address"

// NetworkIsLocal refuses a container network that reaches beyond its host, such as a macvlan or a bridge with a
// physical port. The target's manager sets up its side while the source still runs, so both would answer for one
// address.
func NetworkIsLocal(name, driver, link string, unmanaged bool) (found Findings) {
	open := driver != "bridge" || unmanaged
	if bridge, err := netlink.LinkByName(link); err == nil {
		links, _ := netlink.LinkList() // a list that has changed meanwhile will do
		open = open || slices.ContainsFunc(links, func(l netlink.Link) bool {
			return l.Attrs().MasterIndex == bridge.Attrs().Index && l.Type() != "veth"
		})
	}
	if open {
		found.Refuse(FixNetwork, "network %s (%s) reaches beyond this host: two hosts would answer for the container's address", name, driver)
	}
	return found
}
