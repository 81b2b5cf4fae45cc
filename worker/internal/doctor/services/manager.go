package services

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/doctor/base"
	"drover/worker/internal/supervisor"
)

// InspectManager finds the service manager that would restart the tree on the source after it has moved, and checks
// that drover can prevent that. undumpable lists the tree's anonymous inodes and sockets that CRIU cannot dump, since a
// setting in the unit may avoid them.
func InspectManager(ctx context.Context, tree *base.Tree, w workload.Status, undumpable []base.Owner) error {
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
	checkRemedies(f, remedies(tree, undumpable, watch), watch.Service)
	return nil
}

// checkManager reports on a tree's service manager. refused is set if drover cannot keep it from restarting the tree.
func checkManager(f *base.Findings, w supervisor.Watch, refused error) {
	const check = "service manager"
	switch {
	case refused != nil:
		f.Refuse(check, errs.NextOf(refused), "%s", refused)
	case w.Parent != "":
		f.Refuse(check, "adopt that process in its place, so that both move; or end it first, if it does not look after the service",
			"process %d (%s) has started the service, still runs, and may start it again when it has moved", w.ParentPid, w.Parent)
	case w.Service.Name != "":
		f.OK(check, "%s: from the first round on neither its Restart=, a boot nor `systemctl start` starts it here, until the service is back", w.Service)
	}
	if len(w.Triggers) > 0 {
		f.Warn(check, "after the move, stop and disable them on this host (systemctl disable --now), and enable them on the other one, if they are wanted there",
			"%s is started by %s, which stay here: what listens goes on listening, and their starts are refused", w.Service, strings.Join(w.Triggers, ", "))
	}
	if len(w.Bound) > 0 {
		f.Warn(check, "move them first, or replace their BindsTo= by Wants=", "systemd stops %s here when %s has left (BindsTo=)", strings.Join(w.Bound, ", "), w.Service)
	}
	if len(w.Starts) > 0 {
		f.Warn(check, "mask them on this host, if they must not run", "%s starts %s here when the service has left (OnSuccess=)", w.Service, strings.Join(w.Starts, ", "))
	}
}

// CheckUnit reports whether the target's systemd takes the tree over as the service that it is on its source.
func CheckUnit(f *base.Findings, inv workerapi.Inventory, o supervisor.Offer) {
	const check = "service manager"
	const startsAgain = "%s runs drover 0.1.0, which does not keep %s from starting a second copy of %s there"
	upgrade := "upgrade drover on " + inv.Host + " first; its services keep running"
	switch armed := staysArmed(inv); {
	case armed != "" && o.Restarts:
		f.Refuse(check, upgrade, startsAgain, inv.Host, "Restart=", armed)
	case armed != "":
		f.Warn(check, upgrade, startsAgain, inv.Host, "Restart= or a boot", armed)
	case inv.Unit == "":
	case o.Cgroup == "" && inv.Options.Seated:
		f.Refuse(check, f.PrepareOr(inv, "install the service here, as it is on "+inv.Host), "systemd has no unit %s here, or it is masked: nothing could make the service's sandbox", inv.Unit)
		f.List[len(f.List)-1].InPoints = true
	case o.Cgroup == "":
		f.Warn(check, "before the move, "+f.PrepareOr(inv, "install the service here, as it is on "+inv.Host)+"; after it, install it by hand, then stop and start it with drover",
			"systemd has no unit %s here, or it is masked: the service runs without it, and is not restarted after a crash", inv.Unit)
	case o.Runs:
		f.Refuse(check, "systemctl stop "+inv.Unit, "%s runs here already: this would be a second copy", inv.Unit)
	case o.Off && inv.Boots:
		f.OK(check, "systemd takes the service over as %s, which is then enabled here, as it is on %s", inv.Unit, inv.Host)
	case o.Off && inv.Format < 4:
		f.Warn(check, "systemctl enable "+inv.Unit+", after the move", "systemd takes the service over as %s, and would not start it when this host boots", inv.Unit)
	default:
		f.OK(check, "systemd takes the service over as %s", inv.Unit)
	}
}

// CheckHardening compares the unit's sandbox settings on both hosts. They must match if the target's systemd builds the
// sandbox into which the tree is restored.
func CheckHardening(f *base.Findings, inv workerapi.Inventory, o supervisor.Offer) {
	if o.Cgroup == "" || inv.Format < 6 {
		return
	}
	without := func(all, others []string) []string {
		return slices.DeleteFunc(slices.Clone(all), func(line string) bool { return slices.Contains(others, line) })
	}
	here := strings.FieldsFunc(o.Hardening, func(r rune) bool { return r == '\n' })
	lacks, more := without(inv.Hardening, here), without(here, inv.Hardening)
	fix := "compare `systemctl cat " + inv.Unit + "` on both hosts, and copy the drop-ins"
	differs := false
	if inv.Options.Seated {
		for i, lines := range [][]string{lacks, more} {
			if lines = slices.DeleteFunc(slices.Clone(lines), supervisor.IsKeptByTree); len(lines) > 0 && !differs {
				differs = true
				f.Refuse("hardening", fix, "%s has %s only on %s, so the service would be confined in another way", inv.Unit, base.Some(lines), []string{inv.Host, f.Host}[i])
			}
		}
	}
	switch {
	case differs:
	case len(lacks) > 0:
		f.Warn("hardening", fix, "%s lacks %s here, so it will be less confined after its next start", inv.Unit, base.Some(lacks))
	case inv.Options.Seated:
		f.OK("hardening", "systemd makes the same sandbox here, and the service is restored into it")
	}
}

// CheckUnitForStart checks that this host's systemd can start the service.
func CheckUnitForStart(f *base.Findings, inv workerapi.Inventory, o supervisor.Offer) {
	const check = "service manager"
	switch {
	case inv.Unit == "":
	case o.Cgroup == "":
		f.Refuse(check, f.PrepareOr(inv, "install the service here, as it is on "+inv.Host), "systemd has no unit %s here, or it is masked: nothing could start it", inv.Unit)
	case o.Runs:
		f.Refuse(check, "systemctl stop "+inv.Unit, "%s runs here already: it would be a second one", inv.Unit)
	default:
		f.OK(check, "systemd starts %s on the files that come", inv.Unit)
	}
}
