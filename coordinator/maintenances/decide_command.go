package maintenances

import (
	"cmp"
	"fmt"
	"time"

	"drover/coordinator/api"
	"drover/coordinator/record"
	"drover/internal/model/reason"
	workerapi "drover/worker/api"
)

// downWithin is how long a cancelled maintenance waits for a host to go down whose command has ended.
const downWithin = 30 * time.Second

// order records the orders of a drained wave. The hosts hear of them after the next decision.
func (d *decider) order(wave []int) {
	if costs := d.Quorum.Without(d.names(wave)...); costs != "" {
		d.wait(forMajority(costs))
		return
	}
	for _, i := range wave {
		h := &d.m.Hosts[i]
		h.Order, h.Boot = d.newName(d.Now.UTC().Format("060102")), d.Hosts[h.Name].Boot
		h.Ordered, h.Due, h.Unmanaged = d.Now, d.Now.Add(d.m.Spec.Timeout), d.Hosts[h.Name].Unmanaged
		d.move(i, api.StepRunning)
		d.cordon(i, record.ForCommand)
	}
}

// followCommand takes a host that has its order one step on, or says what it waits for.
func (d *decider) followCommand(i int) {
	var awaited string
	h := d.m.Hosts[i]
	switch h.Step {
	case api.StepRunning:
		awaited = d.awaitCommand(i)
	case api.StepRebooting:
		awaited = d.awaitBoot(i)
	default:
		awaited = d.awaitHealth(i)
	}
	switch {
	case awaited == "":
	case d.Now.After(h.Due):
		delete(d.Orders, h.Name)
		d.fail(i, reason.HostNotBack, "%s is not back after %s: %s", h.Name, d.m.Spec.Timeout, awaited)
	default:
		d.wait(reason.Reason{Code: reason.WaitsForHost, Text: h.Name + ": " + awaited, Since: h.Since, Until: h.Due})
	}
}

func (d *decider) awaitCommand(i int) (awaited string) {
	h := &d.m.Hosts[i]
	answer := d.Answers[h.Name]
	if answer.Order != h.Order {
		answer = Answer{}
	}
	switch h.Command = answer.CommandState; {
	case answer.Phase == workerapi.CommandWithdrawn:
		if d.reset(i); !h.Ran { // else it is not known to be healthy
			d.cordon(i, record.ForNothing)
		}
	case answer.Phase == workerapi.CommandRefused:
		h.Order, h.Command = "", workerapi.CommandState{}
		d.fail(i, reason.CommandFailed, "%s has refused the command: %s", h.Name, answer.Output)
	case commandFailure(d.m.Spec, *h) != "":
		d.leave(i, api.StepFailed, reason.New(reason.CommandFailed, "%s", commandFailure(d.m.Spec, *h)).
			WithCommand("%s", againOrSkip(d.m.Spec.Name)))
	case answer.Phase != workerapi.CommandExited && answer.Phase != workerapi.CommandKilled:
		// The order may reach the host long after it was recorded, so its preconditions must still hold.
		withdraw := d.m.State != api.PlanRunning || d.closed || d.Quorum.Without(h.Name) != "" || !d.Hosts[h.Name].Cordoned
		d.Orders[h.Name] = workerapi.CommandOrder{
			ID: h.Order, Command: d.m.Spec.Command, Boot: h.Boot, By: d.m.By, Withdraw: withdraw,
		}
		return cmp.Or(answer.Error, "the command runs")
	case d.m.Spec.NoReboot:
		d.move(i, api.StepChecking)
	default:
		d.move(i, api.StepRebooting)
	}
	return ""
}

// commandFailure says how a host's command has failed; "" if it has not. An orderly reboot may kill the command that began
// it, unless that leaves packages half installed.
func commandFailure(spec api.MaintenanceSpec, h api.MaintainedHost) string {
	switch {
	case h.Command.Exit != 0:
		return fmt.Sprintf("the command has exited with %d on %s", h.Command.Exit, h.Name)
	case h.Command.Phase != workerapi.CommandKilled:
	case spec.NoReboot:
		return "the command was killed on " + h.Name
	case !h.Command.Shutdown:
		return "the command has not finished on " + h.Name + ": the host has crashed, or something has killed the command"
	case h.Command.HalfInstalled:
		return "the shutdown of " + h.Name + " has interrupted dpkg: run `dpkg --configure -a` there"
	}
	return ""
}

func againOrSkip(name string) string {
	return "drover maintenance resume " + name + " --again runs it there once more; with --skip it goes on without the host"
}

func (d *decider) awaitBoot(i int) (awaited string) {
	switch h, now := d.m.Hosts[i], d.Hosts[d.m.Hosts[i].Name]; {
	case now.Boot == "":
		return "its worker is not back yet"
	case now.Boot != h.Boot:
		d.move(i, api.StepChecking)
	case now.Heard.Sub(h.Since) < downWithin/3:
		return "the command has ended, and the host is yet to reboot"
	case d.m.State == api.PlanCancelled && now.Heard.Sub(h.Since) > downWithin:
		d.leave(i, api.StepSkipped, reason.New(reason.HostSkipped, "%s has run the command and has not rebooted", h.Name).
			WithCommand("if it is not about to: drover uncordon %s", h.Name))
	default:
		return "the command has ended, and the host has not rebooted (a command that does not reboot needs --no-reboot)"
	}
	return ""
}

func (d *decider) awaitHealth(i int) (awaited string) {
	h, now := &d.m.Hosts[i], d.Hosts[d.m.Hosts[i].Name]
	switch {
	case now.Boot == "" || !now.Heard.After(h.Since):
		return "its worker is yet to say that it is healthy"
	case now.Unfit != "":
		return "its worker can move no service: " + now.Unfit
	}
	h.Took = min(max(d.Now.Sub(h.Ordered), time.Nanosecond), d.m.Spec.Timeout)
	d.cordon(i, record.ForNothing)
	d.comeBack(i)
	return ""
}
