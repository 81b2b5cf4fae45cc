package doctor

import (
	"cmp"
	"context"
	"slices"
	"strings"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/internal/supervisor"
)

// manager checks what would restart an adopted tree when it ends here.
func (l *inspection) manager(ctx context.Context, w workload.Status) error {
	if !w.Spec.Traits().MayBeService {
		return nil
	}
	watch, err := supervisor.Of(ctx, w.Pid)
	if err != nil && errs.KindOf(err) != errs.Refused {
		return err
	}
	l.inv.Unit = cmp.Or(watch.Service.Name, supervisor.Systemd(w.Spec.Find.Unit).Name)
	l.inv.Boots, l.inv.Hardening = watch.Boots, watch.Hardening
	l.inv.DeniesWriteExec = slices.Contains(watch.Hardening, "MemoryDenyWriteExecute=")
	f := &findings{host: l.inv.Host, list: l.inv.Findings}
	judgeManager(f, watch, err)
	judgeRemedies(f, remedies(l.inv, l.seen, watch), watch.Service)
	l.inv.Findings = f.list
	return nil
}

// judgeManager reports on a tree's service manager. refused is set if the manager cannot be disarmed.
func judgeManager(f *findings, w supervisor.Watch, refused error) {
	const check = "service manager"
	switch {
	case refused != nil:
		f.no(check, errs.NextOf(refused), "%s", refused)
	case w.Parent != "":
		f.no(check, "adopt that process in its place, so that both move; or end it first, if it does not look after the tree",
			"process %d (%s) has started the tree, still runs, and may start it again when it has moved", w.ParentPid, w.Parent)
	case w.Service.Name != "":
		f.ok(check, "%s: from the first round on neither its Restart=, a boot nor `systemctl start` starts it here, until the workload is back", w.Service)
	}
	if len(w.Triggers) > 0 {
		f.warn(check, "after the move, stop and disable them on this host (systemctl disable --now), and enable them on the other one, if they are wanted there",
			"%s is started by %s, which stay here: what listens goes on listening, and their starts are refused", w.Service, strings.Join(w.Triggers, ", "))
	}
	if len(w.Bound) > 0 {
		f.warn(check, "move them first, or replace their BindsTo= by Wants=", "systemd stops %s here when %s has left (BindsTo=)", strings.Join(w.Bound, ", "), w.Service)
	}
	if len(w.Starts) > 0 {
		f.warn(check, "mask them on this host, if they must not run", "%s starts %s here when the tree has left (OnSuccess=)", w.Service, strings.Join(w.Starts, ", "))
	}
}

// judgeUnit reports whether the target's systemd takes the tree over as the service that it is on its source.
func judgeUnit(f *findings, inv workerapi.Inventory, o supervisor.Offer) {
	const check = "service manager"
	switch {
	case inv.Unit == "":
	case o.Cgroup == "" && inv.Options.Seated:
		f.no(check, "install the service here, as it is on "+inv.Host, "systemd has no unit %s here, or it is masked: nothing could make the tree's sandbox", inv.Unit)
		f.list[len(f.list)-1].InPoints = true
	case o.Cgroup == "":
		f.warn(check, "install the service here, as it is on "+inv.Host+", if systemd is to look after it", "systemd has no unit %s here, or it is masked: the tree runs without it", inv.Unit)
	case o.Runs:
		f.no(check, "systemctl stop "+inv.Unit, "%s runs here already: the tree would be a second one", inv.Unit)
	case o.Off && inv.Boots:
		f.ok(check, "systemd takes the tree over as %s, which is then enabled here, as it is on %s", inv.Unit, inv.Host)
	case o.Off && inv.Format < 4:
		f.warn(check, "systemctl enable "+inv.Unit+", after the move", "systemd takes the tree over as %s, and would not start it when this host boots", inv.Unit)
	default:
		f.ok(check, "systemd takes the tree over as %s", inv.Unit)
	}
}

// judgeHardening compares what confines the service on both hosts. The target's unit makes the sandbox of a seated tree.
func judgeHardening(f *findings, inv workerapi.Inventory, o supervisor.Offer) {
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
				f.no("hardening", fix, "%s has %s only on %s, so the tree would be confined in another way", inv.Unit, some(lines), []string{inv.Host, f.host}[i])
			}
		}
	}
	switch {
	case differs:
	case len(lacks) > 0:
		f.warn("hardening", fix, "%s lacks %s here, so it will be less confined after its next start", inv.Unit, some(lacks))
	case inv.Options.Seated:
		f.ok("hardening", "systemd makes the same sandbox here, and the tree is restored into it")
	}
}
