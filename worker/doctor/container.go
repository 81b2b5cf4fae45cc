package doctor

import (
	"context"
	"time"

	"drover/engine"
	"drover/internal/model/workload"
	"drover/internal/wait"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/driver/container/manager"
	"drover/worker/driver/kinds"
)

// inspectContainer inspects a container together with its named volumes.
func inspectContainer(ctx context.Context, w workload.Status, report *manager.Report, facts workerapi.HostFacts) (*inspection, error) {
	in, err := surveyContainer(ctx, w, report, facts)
	if err != nil {
		return nil, err
	}
	in.tree.Inv.Container, in.tree.Inv.Listeners = &report.Needs, append(in.tree.Inv.Listeners, report.Needs.Ports...)
	report.Needs.Contents = manager.SumContents(ctx, w.Spec, report.Needs)
	for _, dir := range report.Volumes {
		in.tree.Inv.Found = append(in.tree.Inv.Found, workerapi.FoundVolume{Dir: dir})
	}
	f := &check.Findings{Host: in.tree.Inv.Host}
	addManagerFindings(f, report.Remarks)
	if len(in.processes.Orphans) > 0 {
		f.Refuse(check.ContainerCheck, "try again when it has ended", "an exec session or a health check would stay behind: %s", check.Who(in.processes.Orphans))
		f.OnlyLive()
	}
	if watchers := watchersOfRoot(in.tree); len(watchers) > 0 {
		f.Refuse(check.ContainerCheck, "put what it watches on a volume", "CRIU cannot dump an inotify watch in the container's root: %s", check.Who(watchers))
		f.OnlyLive()
	}
	if err := in.sockets.CheckNAT(f); err != nil {
		return nil, err
	}
	in.processes.Orphans = nil // they are reported above, with advice that fits a container
	in.sockets.IgnorePipesTo(report.Monitor)
	in.files.ApplyContainerMounts()
	in.tree.Inv.Options, in.tree.Findings.List = in.checkDump(ownCapabilities())
	in.tree.Findings.List = append(f.List, in.tree.Findings.List...)
	return in, nil
}

// surveyContainer gathers the facts about a container's tree. It repeats for a short time while the container has
// processes outside the tree, because they may belong to a health check that ends soon.
func surveyContainer(ctx context.Context, w workload.Status, report *manager.Report, facts workerapi.HostFacts) (*inspection, error) {
	const within, pause = 2 * time.Second, 70 * time.Millisecond
	for begun := time.Now(); ; {
		in := newInspection(w.Spec.WithFound(report.Volumes))
		in.tree.Container = report
		err := in.survey(ctx, engine.Tree{Pid: w.Pid, Cgroup: w.Cgroup}, w.Epoch, facts)
		if report.EndsSessions {
			in.processes.Orphans = nil
		}
		if err != nil || len(in.processes.Orphans) == 0 || time.Since(begun) > within || !wait.Sleep(ctx, pause) {
			return in, err
		}
	}
}

// asOnHost converts the container's file paths to host paths for the target to check. It drops the accounts, which come
// from the image.
func (in *inspection) asOnHost() {
	for i, f := range in.tree.Inv.Files {
		in.tree.Inv.Files[i].Path = in.tree.HostPath(f.Path)
	}
	in.tree.Inv.Accounts = workerapi.Accounts{}
}

// checkContainer asks this host's container manager whether it can take the tree. It adds nothing for other workloads.
func checkContainer(ctx context.Context, f *check.Findings, inv workerapi.Inventory) error {
	all, err := kinds.Driver(inv.Spec).Target.Check(ctx, inv)
	addManagerFindings(f, append(all, manager.SameContents(ctx, inv)...))
	return err
}

// addManagerFindings converts the findings of a container manager, and adds them to f.
func addManagerFindings(f *check.Findings, all []manager.Finding) {
	for _, r := range all {
		switch {
		case r.Refuses:
			if f.Refuse(check.ContainerCheck, r.Mend, "%s", r.Detail); r.Live {
				f.OnlyLive()
			}
		case r.Decision != "":
			f.Undecided(check.ContainerCheck, r.Decision, r.Mend, "%s", r.Detail)
			f.List[len(f.List)-1].InPoints = r.OnlyMoves
		case r.Mend != "":
			f.Warn(check.ContainerCheck, r.Mend, "%s", r.Detail)
		default:
			f.OK(check.ContainerCheck, "%s", r.Detail)
		}
		f.SetCode(r.Code)
	}
}

// withProjectDecisions returns w's spec with the decisions of all members of its compose project. The findings about a
// whole project are those of one member, and not always of the same.
func withProjectDecisions(w workload.Status, here []workload.Status) workload.Spec {
	spec := w.Spec
	for _, other := range here {
		if w.Project != nil && other.ProjectName() == w.Project.Name {
			spec = spec.WithDecisions(other.Spec.Accepted, nil)
		}
	}
	return spec
}
