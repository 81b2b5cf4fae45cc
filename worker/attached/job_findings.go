package attached

import (
	"context"
	"path"
	"slices"

	"drover/internal/errs"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/supervisor"
	"drover/worker/files/startfiles"
	"drover/worker/jobs"
	"drover/worker/records"
)

// attachJob tells a user how to record an entry of Spec.Jobs.
func attachJob(spec workload.Spec, entry string) string {
	return spec.UpdateWith("--job " + workload.ShellWord(entry))
}

// addJobs says which jobs follow a workload, and refuses for each that may need it and would stay: a backup would go on
// succeeding with outdated data. At an adoption it leaves out the jobs of other services, which may be adopted next.
func (f *findings) addJobs(v survey, atAdoption bool) {
	f.addCredentials(v.Unit, v.credentials)
	for _, j := range v.follow {
		f.add(jobsCheck, "", "job %s follows it: %s", j.Name(), j.why)
		if !j.StartsWorkload {
			f.addCredentials(j.Starts, j.Credentials)
		}
		if err := j.CheckGate(); err != nil {
			f.refuseMove(writeOrLeave(v.spec, j.Name()), "job %s cannot be switched off for a move: %v", j.Name(), err).Check = jobsCheck
		}
	}
	for _, j := range v.stay {
		fix := "if it is to follow, " + attachJob(v.spec, j.Name())
		switch {
		case atAdoption && j.owner+j.rival != "":
			continue
		case j.owner != "": // it is off here, or tieByJobsLocked keeps both together
			f.add(jobsCheck, "", "job %s follows %s, and may need this service too: %s", j.Name(), j.owner, j.why)
			continue
		case !j.CanFollow():
			fix = "if it is to follow, make it a timer in /etc/systemd/system, or a scheduled line or shell script of cron in UTF-8"
		case j.Project != "": // these entries count for all members
			fix += "; if not, " + attachJob(v.spec, j.Name()+workload.JobStays)
		case j.Unit == "certbot.timer":
			fix = "if it is to follow, " + v.spec.UpdateWith("--job certbot.timer --volume /etc/letsencrypt")
		}
		f.undecided(jobsCheck, "job:"+j.Name(), fix, "job %s would stay on this host, although %s", j.Name(), j.why)
	}
	for _, name := range v.unknown {
		f.add(jobsCheck, "to do without it, "+attachJob(v.spec, name+workload.JobStays),
			"job %s is attached, but this host has none of that name that can follow it", name)
	}
}

// addCredentials refuses the credentials of a unit that no other host could hand to it.
func (f *findings) addCredentials(unit string, all []supervisor.Credential) {
	const check = "credentials"
	for _, c := range all {
		switch {
		case c.Sealed:
			f.undecided(check, "credential:"+c.Name, "decrypt it into /etc/credstore with systemd-creds, and name it in LoadCredential=",
				"the credential %s of %s is sealed with this host's key, so that no other host can read it", c.Name, unit)
		case !c.IsPortable():
			f.undecided(check, "credential:"+c.Name, "keep it in /etc/credstore", "the credential %s of %s is read from %s, which stays on this host", c.Name, unit, c.Path)
		}
	}
}

// tieByJobsLocked puts v's workload into one set with each of the others that shares a job with it.
func (c *Controller) tieByJobsLocked(ctx context.Context, f *findings, v survey, others []records.Record) error {
	if len(v.follow)+len(v.stay) == 0 {
		return nil
	}
	units, err := supervisor.OpenUnits(ctx)
	if err != nil {
		return err
	}
	defer units.Close()
	for _, r := range others {
		if !hasTree(r) {
			continue
		}
		other, err := c.describe(ctx, units, r)
		if err != nil && !r.Spec.Traits().OwnRoot { // a dockerd that is down hinders no other workload
			return err
		}
		if s := c.all[other.Name]; s != nil {
			other.Ports = s.ports
		}
		if job := sharedJob(v, other); job != "" {
			f.add(workerapi.CheckSet, "move both together, by --with", "job %s uses both %s and %s", job, min(v.Name, other.Name), max(v.Name, other.Name)).With = other.Name
		}
	}
	return nil
}

// sharedJob returns the name of a job that follows one of two workloads and may need the other, or "".
func sharedJob(v survey, other service) string {
	if i := slices.IndexFunc(v.stay, func(j foundJob) bool { return j.owner == other.Name }); i >= 0 {
		return v.stay[i].Name()
	}
	_, left := other.spec.JobNames()
	for _, j := range v.follow {
		if tie, _ := j.TieTo(other.Service); tie != jobs.None && j.Fit(left) == 0 {
			return j.Name()
		}
	}
	return ""
}

// addArrivingJobs refuses the jobs that this host cannot run, or that would take the place of its own. all is their
// bundle's plan.
func (f *findings) addArrivingJobs(ctx context.Context, units supervisor.Units, spec workload.Spec, b Bundle, all []startfiles.Difference) error {
	for _, j := range b.Jobs {
		leave := "; or, for the job to stay, " + attachJob(spec, j.Name()+workload.JobStays)
		lacks := j.CheckHost()
		if j.Unit != "" && !supervisor.Booted() {
			lacks = errs.New(errs.Refused, "job %s needs systemd", j.Unit)
		}
		if lacks != nil {
			one := f.add(jobsCheck, f.prepare()+leave, "%s, which this host lacks", lacks)
			one.Code = errs.Unprepared
			one.Verdict, one.Grade = workerapi.NoGo, ""
		}
		unit, err := units.Describe(ctx, j.Unit)
		if err != nil {
			return err
		}
		if j.MeetsOtherScript() || unit.Active && j.LacksGate() && redefines(all, j.Unit, unit.Starts) {
			f.undecided(jobsCheck, "differs:"+j.Name(), "give one of the two another name", "this host has another job %s, which would be set aside and run no more", j.Name())
		}
	}
	return nil
}

// redefines reports whether a plan replaces the file of one of the units.
func redefines(all []startfiles.Difference, units ...string) bool {
	return slices.ContainsFunc(all, func(d startfiles.Difference) bool {
		return d.Obstacle == "" && slices.Contains(units, path.Base(d.Root.Path)) && d.Changes[0].From.Exists()
	})
}
