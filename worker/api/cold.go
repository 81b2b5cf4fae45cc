package api

import (
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
)

// CheckCold is the Finding.Check of the findings that say whether and why a move is cold. A cold move stops the program
// on the source and starts it afresh on the target.
const CheckCold = "cold"

// WayCold is the Expected.Way of a cold move, whose Own is the program's stop and start.
const WayCold = "cold"

// IsCold reports whether these are the options of a cold move.
func (o MoveOptions) IsCold() bool { return o.Mode == migration.Cold }

// IsLiveBesideCold reports whether these are the options of a live member of a set in which others move cold.
func (o MoveOptions) IsLiveBesideCold() bool { return o.Rank > 0 && !o.IsCold() }

// LeavesStopped reports whether a tree is to be left stopped on one of the hosts, which only a live move can do.
func (o MoveOptions) LeavesStopped() bool {
	return o.FinalState == migration.Stopped || o.SourceFinalState == migration.Stopped
}

func (o MoveOptions) checkMode() error {
	switch {
	case !slices.Contains([]migration.Mode{"", migration.Live, migration.Cold, migration.Auto}, o.Mode):
		return errs.New(errs.Invalid, "--mode %v makes no sense", o.Mode).WithNext("choose live, cold or auto")
	case o.IsCold() && o.LeavesStopped():
		return errs.New(errs.Invalid, "a cold move cannot leave a service stopped").WithNext("leave the final states out, or use --mode live")
	}
	return nil
}

// aboutDumps are the source's checks that say only whether its processes can be dumped. A test of the doctor fails for
// any check that has not been classified as belonging here or not.
var aboutDumps = []string{
	"tree", "processes", "namespaces", "descriptors", "sockets", "devices", "pipes", "terminal", "session", "tcp", "files", "locks",
	"shared locks", "memory", "shm", "message queues", "semaphores", "inotify", "sqlite", "unit", "network", "settings", "journal", "host services", "mounts",
	"keeper", CheckPause,
}

// ForCold returns the inventory for a cold move. It omits what is needed only to restore the running processes, and the
// volumes that are Volatile.
func (i Inventory) ForCold() Inventory {
	if i.Cold {
		return i
	}
	cold := Inventory{
		Cold: true, Workload: i.Workload, Host: i.Host, Epoch: i.Epoch, Format: i.Format, Spec: i.Spec, Protected: i.Protected,
		Processes: i.Processes, Files: i.Files, Mounts: i.Mounts, Sockets: i.Sockets, Accounts: i.Accounts, RSS: i.RSS, Distinct: i.Distinct,
		OwnNetNS: i.OwnNetNS, OwnPidNS: i.OwnPidNS, MAC: i.MAC, Listeners: unconnected(i.Listeners), OwnListeners: unconnected(i.OwnListeners),
		Dirty: i.Dirty, Carried: i.Carried, Weights: i.Weights, SingleFiles: i.SingleFiles, Root: i.Root, OwnRoot: i.OwnRoot,
		Unit: i.Unit, Boots: i.Boots, Hardening: i.Hardening, Container: i.Container,
		Attached: i.Attached, Jobs: i.Jobs, Truncated: i.Truncated, Installed: i.Installed, Packages: i.Packages, Links: i.Links, Access: i.Access,
		UnitOutline: UnitOutline{SetBy: i.UnitOutline.SetBy}, Members: i.Members, Local: i.Local, Servers: i.Servers,
		Firewall: i.Firewall, KeepsOut: i.KeepsOut,
	}
	cold.Spec.Volumes = slices.DeleteFunc(slices.Clone(i.Spec.Volumes), Volatile)
	cold.Found = slices.DeleteFunc(slices.Clone(i.Found), func(f FoundVolume) bool { return inRun(f.Dir) })
	cold.Findings = append(slices.Clone(i.ColdFindings), slices.DeleteFunc(slices.Clone(i.Findings), func(f Finding) bool {
		return f.Live || slices.Contains(aboutDumps, f.Check) || f.Check == "volumes" && f.Verdict == Go && f.Grade == "" && inRun(f.Detail)
	})...)
	if i.Truncated { // the source's own refusal is among aboutDumps
		cold.Findings = append(cold.Findings, Finding{
			Host: i.Host, Check: "processes", Verdict: NoGo, Mend: "move its parts as services of their own",
			Detail: "the service has more processes, files or ports than can be looked at, so files that it writes could stay behind",
		})
	}
	return cold
}

// Volatile reports whether a volume stays behind in a cold move. Automatically found directories in /run do: they
// describe the processes that the move ends, and the program also starts without them after a boot.
func Volatile(v workload.Volume) bool { return v.Found && inRun(v.Host) }

func inRun(path string) bool { return strings.HasPrefix(path, "/run/") }

func unconnected(all []Listener) []Listener {
	return slices.DeleteFunc(slices.Clone(all), func(l Listener) bool { return l.Connected })
}

// IsUDP reports whether the listener takes datagrams.
func (l Listener) IsUDP() bool { return strings.HasPrefix(l.Proto, "udp") }
