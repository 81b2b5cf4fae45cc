package year

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	drover "drover/client"
	"drover/coordinator/api"
	"drover/internal/wait"
	"drover/testenv/year/script"
)

// players has all events that are more than one command.
var players = map[string]func(w *world, args []string){
	"adopt": (*world).declareAgain, "run": (*world).declareAgain, "recover": (*world).recover, "restore": (*world).restore,
	"resolve": (*world).resolve, "apply": (*world).apply, "host stopping": (*world).drainAtShutdown,
	"ok-to-stop": (*world).okToStop, "cluster rotate-keys": (*world).rotateKeys,

	"rm host": (*world).replaceWorker, "rm coordinator": (*world).replaceCoordinator, "cluster rebuild": (*world).rebuild,
	"cluster restore": (*world).restoreRecord, "take-over": (*world).takeOver, script.Upgrade: (*world).upgrade,

	"crash": (*world).crash, "service-restart": (*world).restartService, "stray-start": (*world).strayStart,
	"package-upgrade": (*world).upgradePackage, "reboot": (*world).reboot, "power-cut": (*world).powerCut,
	"dead-host": (*world).deadHost, "blackout": (*world).blackout, "partition": (*world).partition,
	"full-disk": (*world).fullDisk, "damaged-point": (*world).damagePoint, "clock-step": (*world).stepClock,
	"killed-daemon": (*world).killDaemon, "soft-reboot": (*world).softReboot, "firewall-reload": (*world).reloadFirewall,
	"failing-writes": (*world).failWrites, "bad-bucket": (*world).badBucket, "crash-in-probation": (*world).crashInProbation,

	"port-handover": (*world).handPortOver, "mover": (*world).asMover, "lost-in-operation": (*world).loseInOperation,
}

func TestEveryEventCanBePlayed(t *testing.T) {
	for _, e := range script.Events {
		if (players[e.Name] == nil) != (e.Kind == script.Verb) {
			t.Errorf("%s needs a player, unless it is a verb", e.Name)
		}
	}
}

// playRound returns when all steps have ended, and with them all faults.
func (w *world) playRound(round script.Round) {
	var all sync.WaitGroup
	desks := &desks{about: map[string]string{}}
	for _, operator := range script.Operators {
		all.Go(func() { w.giveOrders(operator, round, desks) })
	}
	for _, s := range round {
		all.Go(func() {
			if s.Operator == "" && wait.Sleep(w.ctx, s.At) {
				w.playStep(s)
			}
		})
	}
	all.Wait()
}

func (w *world) playStep(s script.Step) {
	var args []string
	for _, arg := range s.Args {
		args = append(args, w.fillIn(arg))
	}
	if player := players[s.Event]; player != nil {
		w.trace.note("* %s %s", s.Event, strings.Join(args, " "))
		player(w, args)
		return
	}
	args = append(strings.Fields(s.Event), args...)
	if s.Operator != "" {
		w.order(cmp.Or(s.Interrupt, attention), args)
		return
	}
	w.doAndObey(cmp.Or(s.Interrupt, attention), args...)
	if s.Twice {
		w.doAndObey(attention, args...)
	}
}

// scratch has the checkpoints and backups of a round.
const scratch = "/var/tmp/year"

// fillIn returns what an argument stands for now.
func (w *world) fillIn(arg string) string {
	switch arg {
	case "DIR":
		return fmt.Sprintf("%s-%d", scratch, w.scratchDirs.Add(1))
	case "PLAN":
		var plans []api.Plan
		if read(w, &plans, (*drover.Client).Plans); len(plans) > 0 {
			return slices.MaxFunc(plans, func(a, b api.Plan) int { return a.Created.Compare(b.Created) }).Spec.Name
		}
		return "drain-alpha"
	case "MAINTENANCE":
		var all []api.Maintenance
		if read(w, &all, (*drover.Client).Maintenances); len(all) > 0 {
			return all[len(all)-1].Spec.Name
		}
		return "maint-1"
	case "CODE":
		var health api.Health
		if read(w, &health, (*drover.Client).Health); len(health.Checks) > 0 {
			return health.Checks[0].Code
		}
		return "host-silent"
	}
	return w.record.host(arg)
}

// lasts waits for as long as a step's last argument says.
func (w *world) lasts(args []string) {
	d, err := time.ParseDuration(args[len(args)-1])
	w.must(err)
	wait.Sleep(w.ctx, d)
}
