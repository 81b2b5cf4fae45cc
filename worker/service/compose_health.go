package service

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"
	"time"

	"drover/internal/model/reason"
	"drover/internal/model/workload"
	"drover/worker/driver/container/compose"
	"drover/worker/driver/container/docker"
	"drover/worker/driver/container/manager"
	"drover/worker/driver/supervisor"
	"drover/worker/records"
)

const (
	healthCheckEvery = 2 * time.Second
	// joinAfter is how long a new container runs before it is to become a member.
	joinAfter = 3 * time.Second
	// reportUnhealthyAfter is how long a service is down before that is a problem. An update takes it down for a moment.
	reportUnhealthyAfter = 10 * time.Second
	// A container is in a loop from so many restarts on, until none has been seen for loopEndsAfter.
	loopRestarts, loopEndsAfter = 3, 20 * time.Second
)

// report is the result of one Check. Its maps do not change afterwards.
type report struct {
	at       time.Time
	problems []reason.Reason
	grew     map[string]bool // by project
	done     map[string]bool // by workload
	// By container: since when it has been new or down, and when it was last seen in a loop.
	newSince, downSince, loopedAt map[string]time.Time
}

// service is what is known of one container of a project, or of a member whose container was removed.
type service struct {
	compose.Container
	record records.Record    // zero if it is no workload
	ended  manager.Container // zero while it runs
	// isOneShot says that another service waits for its completion, and isDropped that the project no longer has it.
	isOneShot, isDropped, loops, endedWithDaemon bool
}

// isDone reports whether the service is not meant to run.
func (s service) isDone() bool {
	wasEnded := s.ended.StoppedByUser || s.ended.Restart == "always" || s.endedWithDaemon || s.record.Stopping != "" || s.record.State == workload.Lost
	return s.isDropped || s.State == "exited" && s.ended.ExitCode == 0 && s.ended.StartError == "" && (s.isOneShot || !wasEnded)
}

// problem returns the zero Reason if the service is as it should be.
func (s service) problem() reason.Reason {
	member := s.record.Spec.Name
	code := reason.ServiceDown
	how := ""
	fix := fmt.Sprintf("`docker logs %s` there shows its output", s.Name)
	switch {
	case s.loops:
		how = "restarts again and again"
	case s.Health == "unhealthy":
		how = "is unhealthy"
		fix = fmt.Sprintf("`docker inspect -f '{{json .State.Health}}' %s` there says why", s.Name)
	case s.Runs(), s.State == "restarting", s.isDone(), s.record.Stopping != "":
	case member == "" && s.ended.IsBlocked(): // it may run on another host
	case s.ended.StartError != "" && !strings.Contains(s.ended.StartError, "hostname: is a directory"): // else drover has blocked it
		how = "has failed to start: " + s.ended.StartError
		fix = cmp.Or(workload.TakenPortAdvice(s.ended.StartError, "that host"), "fix that")
	case s.record.End.Failed(): // the workload has that problem already
	case s.State == "exited" && !s.ended.StoppedByUser:
		how = fmt.Sprint("has ended with exit code ", s.ended.ExitCode)
	case member != "":
		code = reason.ServiceStopped
		how = "does not run"
		fix = ""
	}
	switch {
	case how == "":
		return reason.Reason{}
	case s.Runs() || s.loops:
	case member != "":
		fix += fmt.Sprintf("; drover start %s starts it; drover stop %[1]s leaves it stopped", member)
	default:
		fix += fmt.Sprintf("; `docker start %s` there starts it; if it is not needed, `docker rm %[1]s`", s.Name)
	}
	return reason.New(code, "%s of compose project %s %s", s.Name, s.Service.Project, how).WithCommand("%s", strings.TrimPrefix(fix, "; "))
}

// Check returns the problems of this host's projects. One goroutine calls it.
func (c *composeProjects) Check(ctx context.Context) []reason.Reason {
	if time.Since(c.last.at) < healthCheckEvery {
		return c.last.problems
	}
	now := report{
		at: time.Now(), grew: map[string]bool{}, done: map[string]bool{},
		newSince: map[string]time.Time{}, downSince: map[string]time.Time{}, loopedAt: map[string]time.Time{},
	}
	projects := map[string][]records.Record{}
	for _, r := range c.host.here.Store.Others("") {
		if name := r.ProjectName(); name != "" && r.Stopping != records.Relinquished && r.State != workload.Fenced {
			projects[name], now.done[r.Spec.Name] = append(projects[name], r), c.last.done[r.Spec.Name] // until docker is asked again
		}
	}
	for name, members := range projects {
		c.confirmEnded(ctx, members)
		if slices.ContainsFunc(members, isChanging) {
			continue
		}
		all, err := c.list(ctx, time.Second)
		if err != nil { // ended members report a dockerd that is down
			continue
		}
		for _, s := range servicesOf(ctx, all.Of(name), members) {
			now.add(s, c.last)
		}
		now.addRetired(members, c.last)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last = now
	return now.problems
}

// isChanging reports whether drover is moving or starting a member.
func isChanging(r records.Record) bool {
	return r.State != workload.Running && !r.HasEnded() || r.Probation || r.Asks || r.StartDue
}

func (now *report) add(s service, before report) {
	lasts := func(since, was map[string]time.Time) time.Duration {
		since[s.Name] = cmp.Or(was[s.Name], now.at)
		return now.at.Sub(since[s.Name])
	}
	now.loopedAt[s.Name] = before.loopedAt[s.Name]
	if s.State == "restarting" && s.ended.Restarts >= loopRestarts {
		now.loopedAt[s.Name] = now.at
	}
	s.loops = now.at.Sub(now.loopedAt[s.Name]) < loopEndsAfter && (s.Runs() || s.State == "restarting")
	if p := s.problem(); p.Code != "" && s.record.State != workload.Lost && lasts(now.downSince, before.downSince) >= reportUnhealthyAfter {
		now.problems = append(now.problems, p)
	}
	if s.Runs() && !s.record.Alive() && !s.isOneShot && lasts(now.newSince, before.newSince) >= joinAfter {
		now.grew[s.Service.Project] = true
	}
	now.done[s.record.Spec.Name] = s.isDone()
}

// addRetired reports a compose file that stays retired although members run here.
func (now *report) addRetired(members []records.Record, before report) {
	for _, m := range members {
		own, _ := m.Place.Project()
		for _, file := range own.Files {
			away := manager.RetiredContainers(file)
			if _, seen := now.downSince[file]; seen || len(away) == 0 || !m.Alive() {
				continue
			}
			now.downSince[file] = cmp.Or(before.downSince[file], now.at)
			if now.at.Sub(now.downSince[file]) >= reportUnhealthyAfter {
				now.problems = append(now.problems, reason.New(reason.ServiceStopped, "%s is renamed while these are away: %s", file, strings.Join(away, ", ")).
					WithCommand("bring them to that host; or, if they run nowhere, there: f=%s; rm -r \"$f%s\"; mv \"$f%s\" \"$f\"",
						workload.ShellWord(file), manager.AwaySuffix, manager.Retired))
			}
		}
	}
}

// servicesOf returns the services of one project. It leaves out a container that goes while docker is asked about it.
func servicesOf(ctx context.Context, all compose.Containers, members []records.Record) (found []service) {
	byName := map[string]records.Record{}
	for _, m := range members {
		own, name := m.Place.Project()
		byName[name] = m
		if all.Named(name).ID == "" && m.HasEnded() {
			found = append(found, service{Container: compose.Container{Service: own, Name: name}, record: m, isDropped: isDropped(ctx, all, own)})
		}
	}
	ctx, cancel := context.WithTimeout(ctx, askTimeout)
	defer cancel()
	for _, one := range all {
		s := service{Container: one, record: byName[one.Name], isOneShot: all.Await(one.Service, compose.Completed)}
		var err error
		if !one.Runs() {
			s.ended, err = supervisor.ManagerOf(members[0].Service.Manager).Runner.Inspect(ctx, one.ID)
			s.endedWithDaemon = s.record.HasEnded() && compose.EndedWithDaemon(s.ended.Finished)
		}
		if err == nil {
			found = append(found, s)
		}
	}
	return found
}

// isDropped reports whether a removed container is gone for good: its service was scaled down, or is not in the files.
func isDropped(ctx context.Context, all compose.Containers, s compose.Service) bool {
	if slices.ContainsFunc(all, func(c compose.Container) bool { return c.Service.Name == s.Name && c.Runs() }) {
		return true
	}
	m := docker.ComposeProject{Name: s.Project, Dir: s.Dir, Definitions: s.Files, EnvFiles: s.EnvFiles}.Model(ctx)
	return len(m.Services) > 0 && m.Services[s.Name] == nil
}
