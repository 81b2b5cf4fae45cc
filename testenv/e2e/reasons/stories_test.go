package reasons

import (
	"slices"
	"strings"
	"time"

	"drover/client"
	"drover/coordinator/api"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/internal/model/reason"
	"drover/testenv/host/hosttest"
	"drover/testenv/internal/fixture"
)

// quick has situations that last until somebody acts, however slow the machine is.
func quick(s *scene) {
	s.do("cordon beta")
	s.fixedBy("a cordon", "beta", reason.HostCordoned, "beta", "uncordon beta")
	s.sleeper("job", "alpha")
	s.do("stop job")
	s.explains("a workload was ended", "job", reason.WorkloadExited, "admin", "drover logs job")
	s.sleeper("web", "beta")
	s.shows("health", "health ok")
	fixture.Check(s.t, s.Beta.Daemon.Kill(s.t.Context()))
	s.explains("a worker is dead", "web", reason.HostSilent, "host beta", "systemctl status drover-worker")
	s.shows("health", "error: host-silent")
	s.shows("top", "1/2 hosts up")
	if said := s.do("mute host-silent 1h"); !strings.Contains(said, "health ok") {
		s.t.Errorf("the only problem is muted, and drover mute says %s", said)
	}
}

// slowly makes a move last until its limit is lifted.
const slowly = " --detach --bandwidth 100kB --compression none --probation 100ms"

// large starts a workload that takes minutes to move slowly.
func (s *scene) large(name, rate string) {
	s.t.Helper()
	s.do("run " + name + " --host alpha -- dirtier -memory 32M -working-set 32M -verify 0 -say 100ms -rate " + rate)
	fixture.Await(s.t, s.Cluster, name+" has its memory", fixture.LogsOf(name, 1), func(line string) bool { return strings.Contains(line, "{") })
}

const dirtier = "./testenv/victims/dirtier"

func moves(s *scene) {
	s.Install(s.t, dirtier)
	s.large("db", "10")
	s.do("migrate db --to beta --deadline 2s" + slowly)
	s.explains("a move misses its deadline", "db", reason.DeadlinePassed, "", "--deadline")
	s.rollsBack("db")
	s.do("migrate db --to beta" + slowly)
	s.do("abort db --reason mistake")
	s.explains("a move is aborted", "db", reason.AskedFor, "mistake", "drover migrate db --to beta")
	s.rollsBack("db")
	s.do("migrate db --to beta" + slowly)
	s.fixedBy("a move has a limit", "db", reason.BandwidthLimited, "0.1 MB/s", "limit db none")
	s.ends("db", migration.Done)

	s.large("cache", "10")
	s.do("host limit alpha 100kB")
	s.do("migrate cache --to beta --detach --compression none --probation 100ms")
	s.fixedBy("a host has a limit", "cache", reason.BandwidthLimited, "host alpha", "host limit alpha none")
	s.ends("cache", migration.Done)

	s.sleeper("web", "alpha")
	s.do("migrate web --to beta --final-state stopped --source-final-state stopped --probation 100ms")
	s.fixedBy("a workload was left stopped", "web", reason.WorkloadStopped, "on beta", "continue web")
	s.fixedBy("a copy was left behind", "web", reason.CopyLeft, "on alpha", "rm web --host alpha")
	s.do("migrate web --to alpha --detach --downtime 1ms --patience 0s --throttle 0 --strict=false --probation 100ms")
	s.explains("a blackout is too long", "web", reason.BlackoutTooLong, "1ms", "--strict")
	s.ends("web", migration.Done)
	s.do("migrate web --to beta --detach --downtime 1ms --patience 0s --throttle 0 --strict")
	s.explains("a strict move gives up", "web", reason.HostFailed, "1ms", "--downtime")
	s.rollsBack("web")

	s.do("migrate web --to beta --detach --probation 5m")
	s.explains("a move is on probation", "web", reason.WaitsForProbation, "alpha", "")
	hosttest.Run(s.t, s.Beta.Host, "sh", "-c", "echo 1 >/sys/fs/cgroup/drover/web/cgroup.kill")
	s.explains("a workload is killed on probation", "web", reason.KilledOnTarget, "signal 9", "journalctl")

	const restless = "migrate busy --to beta --detach --bandwidth 20MB --compression none --max-rounds 3 --strict"
	s.large("busy", "20000")
	s.do(restless + " --throttle 0 --patience 5m")
	s.explains("a workload writes too much", "busy", reason.WaitsForQuiet, "writes", "--downtime")
	s.do("abort busy")
	s.rollsBack("busy")
	s.do(restless + " --throttle 80 --patience 0s")
	s.explains("a workload is throttled", "busy", reason.WorkloadThrottled, "%", "drover abort busy")
}

func plans(s *scene) {
	s.Install(s.t, dirtier)
	s.large("db", "10")
	s.sleeper("web", "alpha")
	s.do("drain alpha --at +3h --detach")
	s.fixedBy("a drain is scheduled", "drain-alpha", reason.WaitsToStart, "its time", "plan cancel drain-alpha")

	const web = "{workload: web, to: beta, options: {probation: 100ms}}"
	s.apply("{name: one, parallel: 1, migrations: [{workload: db, to: beta, options: {bandwidth: 100kB, compression: none}}, " +
		web + "]}")
	s.explains("a plan moves one at a time", "web", reason.WaitsForTurn, "the plan moves 1 at once", "")
	s.do("plan pause one")
	s.fixedBy("a plan is paused", "web", reason.PlanPaused, "", "plan resume one")
	s.do("plan cancel one")
	s.rollsBack("db")

	s.do("migrate db --to beta" + slowly)
	s.apply("{name: twice, migrations: [{workload: db, to: beta}]}")
	s.explains("somebody else moves it", "twice", reason.WaitsForMigration, "", "drover show db-")
	s.do("plan cancel twice")
	s.do("plan limit 1")
	s.apply("{name: late, deadline: 1s, migrations: [" + web + "]}")
	s.explains("a plan misses its deadline", "late", reason.DeadlinePassed, "", "longer deadline")
	s.apply("{name: two, migrations: [" + web + "]}")
	s.explains("the fleet has a limit", "two", reason.WaitsForTurn, "the fleet moves 1 at once", "drover plan limit")
	s.do("group set front --apart host --moving 1 --add db --add web")
	s.do("plan limit none")
	s.explains("a group has a limit", "two", reason.WaitsForGroup, "db", "")
	s.do("plan cancel two")
	s.do("abort db")
	s.ends("db", migration.RolledBack)
	s.fixedBy("a group shares a host", "front", reason.GroupNotApart, "host alpha", "migrate web --to anywhere")
	s.do("group set front --apart rack")
	s.explains("hosts lack a group's label", "front", reason.GroupNotApart, "rack", "drover label")

	s.do("cordon beta")
	s.apply("{name: closed, migrations: [{workload: db, to: beta}]}")
	s.explains("a plan's target is cordoned", "closed", reason.WaitsToRetry, "cordoned", "drover uncordon beta")
	s.do("plan cancel closed")
	s.do("drain alpha --detach")
	s.explains("a drain finds no host", "alpha", reason.NoHostFits, "cordoned", "another host")
}

func maintenances(s *scene) {
	opens := time.Now().UTC().Add(48 * time.Hour).Format("Mon")
	s.do("maintain beta --name later --do true --no-reboot --detach --window", opens+" 02:00-03:00 UTC")
	s.explains("a window is closed", "later", reason.WaitsToStart, "window", "")
	s.shows("explain later", "until "+opens)
	s.do("maintenance pause later")
	s.explains("a maintenance is paused", "later", reason.PlanPaused, "", "drover maintenance resume later")
	s.do("maintenance cancel later")

	s.do("maintain beta --name patch --no-reboot --detach --do", "until test -e /root/go; do sleep 0.2; done; exit 3")
	s.explains("a host is being maintained", "beta", reason.HostCordoned, "maintenance patch", "drover watch patch")
	s.fails(errs.Conflict, "run web --host beta -- true", "drover watch patch, or choose another host")
	hosttest.Run(s.t, s.Beta.Host, "touch", "/root/go")
	s.explains("a command fails", "patch", reason.CommandFailed, "exited with 3", "drover maintenance resume patch --again")
	s.shows("health", "warning: command-failed")
	s.do("maintenance cancel patch")
	s.do("uncordon beta")

	s.do("maintain beta --name boot --do true --timeout 10s --detach")
	s.explains("a host does not reboot", "boot", reason.HostNotBack, "beta", "drover maintenance resume boot")
	s.do("maintenance cancel boot")
	s.do("uncordon beta")

	hosttest.Run(s.t, s.Alpha.Host, "mkdir", "-p", "/srv/only")
	s.do("run stuck --host alpha --volume /srv/only:/data:shared -- sleep 100000")
	s.fails(errs.Refused, "migrate stuck --to beta", "/srv/only")
	s.explains("the doctor refuses a move", "stuck", reason.MoveRefused, "/srv/only", "as they are on alpha")
	s.do("maintain alpha --name full --do true --no-reboot --detach")
	s.explains("a host cannot be drained", "full", reason.DrainFailed, "alpha", "drover maintenance resume full")
}

func deaths(s *scene) {
	ctx := s.t.Context()
	s.sleeper("db", "alpha")
	s.sleeper("web", "alpha")
	s.do("protect db --every 1s --copies 2 --detach")
	s.explains("too few hosts for points", "db", reason.NoHostForPoints, "1 of 2 hosts", "let another join")
	s.do("protect db --copies 1")
	s.AwaitWorkload(s.t, "db", "db has a restore point", func(w api.Workload) bool { return w.Newest != nil })
	s.fails(errs.Failed, "drill db --command false --within 1s", "failed")
	s.fixedBy("a drill fails", "db", reason.DrillFailed, "false", "drill db")

	fixture.Check(s.t, s.Alpha.Kill(ctx))
	s.explains("a protected workload's host is dead", "db", reason.HostSilent, "alpha", "drover recover db --off alpha")
	s.do("drain alpha --detach")
	s.explains("a dead host is drained", "drain-alpha", reason.HostSilent, "not known", "drover recover --host alpha")
	s.do("recover db --off alpha --reason test")
	s.shows("show db", "its state is unknown")
	s.reboot(s.Alpha)
	s.explains("a host has rebooted", "web", reason.WorkloadLost, "went down with host alpha", "drover start web")
	s.do("uncordon alpha")
	s.AwaitWorkload(s.t, "db", "alpha has a point of db", func(w api.Workload) bool {
		return w.Newest != nil && slices.Contains(w.Newest.Hosts, "alpha")
	})
	s.shows("list points db", "alpha")

	s.sleeper("job", "beta")
	s.do("migrate job --to alpha --detach --probation 10s")
	s.shows("explain job", reason.WaitsForProbation)
	fixture.Check(s.t, s.Alpha.Link().Cut())
	s.explains("a target is cut off on probation", "job", reason.WaitsForProof, "alpha", "drover resolve job-")
	s.explains("restore points cannot be sent", "db", reason.PointsLate, "db", "drover explain host/alpha")
	fixture.Check(s.t, s.Alpha.Link().Heal())
	s.AwaitUp(s.t, "alpha")
	s.reboot(s.Beta)
	s.fixedBy("a protected workload is lost", "db", reason.WorkloadLost, "went down with host beta", "recover db")
}

func coordinators(s *scene) {
	ctx := s.t.Context()
	s.Beta.Under = []string{"sh", "-c", `exec "$@" --criu /nowhere/criu`, "sh"}
	fixture.Check(s.t, s.Beta.Restart(ctx))
	s.explains("a host has no CRIU", "beta", reason.HostUnfit, "criu", "install")
	fixture.Await(s.t, s.Cluster, "all coordinators have a vote", (*client.Client).Cluster, func(status api.ClusterStatus) bool {
		return !slices.ContainsFunc(status.Coordinators, func(c api.CoordinatorState) bool { return c.Joining })
	})
	fixture.Check(s.t, s.Coordinators[2].Daemon.Kill(ctx))
	s.explains("a coordinator is dead", "vesta", reason.CoordinatorSilent, "vesta", "systemctl status drover-coordinator")
	fixture.Check(s.t, s.Coordinators[1].Daemon.Kill(ctx))
	s.explains("the majority is gone", "alpha", reason.NoMajority, "1 of 3", "start pallas or vesta")
	s.shows("health", "error: no-majority")
	s.shows("top", "leader none")
}
