package unit

import (
	"cmp"
	"context"
	"path"
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/driver/supervisor"
	"drover/worker/files"
)

// InspectManager finds the service manager that would restart the tree on the source after it has moved, and checks
// that drover can prevent that. here lists this host's workloads.
func InspectManager(ctx context.Context, tree *check.Tree, w workload.Status, here []workload.Status) error {
	if !w.Spec.Traits().MayBeService {
		return nil
	}
	watch, err := supervisor.Of(ctx, w.Pid)
	if err != nil && errs.KindOf(err) != errs.Refused {
		return err
	}
	tree.Inv.Unit = cmp.Or(watch.Service.Name, w.Unit, supervisor.Systemd(w.Spec.Find.Unit).Name)
	tree.Inv.Boots, tree.Inv.Hardening = watch.Boots, watch.Hardening
	tree.Inv.DeniesWriteExec = slices.Contains(watch.Hardening, "MemoryDenyWriteExecute=")
	watch.Triggers = slices.DeleteFunc(watch.Triggers, func(unit string) bool { return slices.Contains(tree.Inv.Jobs, unit) })
	f := &tree.Findings
	checkManager(f, watch, err)
	checkFollowers(f, watch, here)
	checkRemedies(f, remedies(tree, watch), watch.Service)
	if len(watch.Hardening) == 0 {
		return nil
	}
	own, err := watch.Service.OwnFiles(ctx)
	tree.Inv.UnitOutline.SetBy = setBy(watch.Hardening, own)
	return err
}

const managerCheck = "service manager"

// checkManager reports on a tree's service manager. refused is set if drover cannot keep it from restarting the tree.
func checkManager(f *check.Findings, w supervisor.Watch, refused error) {
	switch {
	case refused != nil:
		f.Refuse(managerCheck, errs.NextOf(refused), "%s", refused)
	case w.Parent != "":
		f.Refuse(managerCheck, "adopt that process in its place, so that both move; or end it first, if it does not look after the service",
			"process %d (%s) has started the service, still runs, and may start it again when it has moved", w.ParentPid, w.Parent)
	case w.Service.Name != "":
		f.OK(managerCheck, "%s: from the first round on neither its Restart=, a boot nor `systemctl start` starts it here, until the service is back", w.Service)
	}
	if len(w.Triggers) > 0 { // each is idle, or a job about which the operator has to decide
		f.OK(managerCheck, "%s stay here, and their starts of %s are refused", strings.Join(w.Triggers, ", "), w.Service)
	}
}

// checkFollowers reports the units that systemd stops or starts here when a service leaves. here lists this host's
// workloads.
func checkFollowers(f *check.Findings, w supervisor.Watch, here []workload.Status) {
	for _, unit := range w.Bound {
		i := slices.IndexFunc(here, func(other workload.Status) bool { return check.Alive(other.State) && path.Base(other.Cgroup) == unit })
		if i >= 0 {
			f.Warn(workerapi.CheckSet, "move both together, by --with", "systemd stops %s when %s has left (BindsTo=)", here[i].Name, w.Service)
			f.List[len(f.List)-1].With = here[i].Name
			continue
		}
		f.Undecided(managerCheck, "unit:"+unit, "adopt it, so that both move together; or replace its BindsTo= by Wants=",
			"systemd stops %s here when %s has left (BindsTo=)", unit, w.Service)
		f.List[len(f.List)-1].InPoints = true
	}
	for _, unit := range w.Starts {
		f.Undecided(managerCheck, "unit:"+unit, "take it out of that setting, and run `systemctl daemon-reload`",
			"%s starts %s here when the service has left, beside its outdated files (OnSuccess=)", w.Service, unit)
		f.List[len(f.List)-1].InPoints = true
	}
}

// CheckUnit reports whether the target's systemd takes the tree over as the service that it is on its source.
func CheckUnit(f *check.Findings, inv workerapi.Inventory, o supervisor.Offer) {
	switch {
	case inv.Unit == "":
		return
	case o.Cgroup == "":
		refuseMissingUnit(f, inv)
		return
	case o.Runs:
		f.Refuse(managerCheck, "systemctl stop "+inv.Unit, "%s runs here already: this would be a second copy", inv.Unit)
	case o.Off && inv.Boots:
		f.OK(managerCheck, "systemd takes the service over as %s, which is then enabled here, as it is on %s", inv.Unit, inv.Host)
	default:
		f.OK(managerCheck, "systemd takes the service over as %s", inv.Unit)
	}
	if inv.MustRestart { // doctor.checkInstalled refuses it
		return
	}
	for _, program := range inv.Installed {
		if !strings.HasSuffix(program, ".service") && !files.Exists(program) {
			f.Undecided(managerCheck, "differs:"+program, f.PrepareOr(inv, "install it here"), "%s could not start again here without %s", inv.Unit, program)
			f.Unprepared(inv)
		}
	}
}

// refuseMissingUnit refuses a live move to a host that has no unit for the service, and gets none.
func refuseMissingUnit(f *check.Findings, inv workerapi.Inventory) {
	const lacks = "systemd has no unit %s here, or it is masked: "
	fix := f.PrepareOr(inv, "install the service here, as it is on "+inv.Host)
	switch {
	case inv.Options.Seated:
		f.Refuse(managerCheck, fix, lacks+"nothing could make the service's sandbox", inv.Unit)
	case inv.UnitOutline.Cgroup != "" && supervisor.Booted(): // the tree would be put where a unit is expected that does not come
		f.Refuse(managerCheck, fix, lacks+"the one of %s cannot be installed", inv.Unit, inv.Host)
	default:
		f.Undecided(managerCheck, "unit:"+inv.Unit, fix, lacks+"the service would not be started again after a crash or a boot", inv.Unit)
	}
	f.Unprepared(inv)
	// A recovery installs any unit that is no package's.
	f.List[len(f.List)-1].InPoints = !slices.ContainsFunc(inv.Installed, func(file string) bool { return strings.HasSuffix(file, ".service") })
}

// CheckUnitForStart checks that this host's systemd can start the service.
func CheckUnitForStart(f *check.Findings, inv workerapi.Inventory, o supervisor.Offer) {
	switch {
	case inv.Unit == "":
	case o.Cgroup == "":
		f.Refuse(managerCheck, f.PrepareOr(inv, "install the service here, as it is on "+inv.Host), "systemd has no unit %s here, or it is masked: nothing could start it", inv.Unit)
		f.Unprepared(inv)
	case o.Runs:
		f.Refuse(managerCheck, "systemctl stop "+inv.Unit, "%s runs here already: it would be a second one", inv.Unit)
	default:
		f.OK(managerCheck, "systemd starts %s on the files that come", inv.Unit)
	}
}
