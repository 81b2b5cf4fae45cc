package workload

import (
	"cmp"
	"regexp"
)

// WhereOutputIs returns the advice that shows what a workload on that host has written.
func (s Spec) WhereOutputIs(host string) string {
	switch manager, container := s.Container(); {
	case s.Traits().OwnOutput:
		return "drover logs " + s.Name + " shows its output"
	case manager == Kube:
		return "`kubectl logs POD` shows its output"
	case container != "":
		return "`" + manager + " logs " + container + "` on " + host + " shows its output"
	case s.Find.Unit != "":
		return "`journalctl -u " + s.Find.Unit + "` on " + host + " shows its output"
	}
	return "see the logs of " + host
}

// WhereCauseIs returns the advice that leads to the cause of a workload's end on that host. end may be nil.
func WhereCauseIs(s Spec, end *End, host string) string {
	if !end.Failed() {
		return s.WhereOutputIs(host)
	}
	if manager, container := s.Container(); container != "" && missingContainer.MatchString(end.Detail) {
		return "its container is gone: create it anew under its name with " + manager + " on " + host +
			", or repeat a restore that has failed there"
	}
	return cmp.Or(TakenPortAdvice(end.Detail, host), TakenAddressAdvice(end.Detail, host), s.WhereOutputIs(host))
}

// missingContainer matches the failed start of a container that podman or docker does not have.
var missingContainer = regexp.MustCompile(`(?i)no such container`)

var takenPort = regexp.MustCompile(`:(\d+) failed: port is already allocated`)

// TakenPortAdvice returns the advice for a container that docker cannot start because a port is taken, and "" for any
// other error. A dockerd that dies while it starts a container keeps that container's ports throughout its next run:
// https://github.com/moby/libnetwork/issues/1790.
func TakenPortAdvice(startError, host string) string {
	port := takenPort.FindStringSubmatch(startError)
	if port == nil {
		return ""
	}
	return "`docker ps` on " + host + " shows which container has port " + port[1] + "; if none has, dockerd has kept it since a crash, " +
		"and `systemctl restart docker` frees it, which may stop that host's other containers"
}

var takenAddress = regexp.MustCompile(`requested ip address ([0-9a-f.:]+) is already allocated to container ID ([0-9a-f]{12})`)

// TakenAddressAdvice returns the advice for a container that podman cannot start or restore because its address is
// taken, and "" for any other error. A podman that is killed while it sets up a network keeps the address in /run,
// where it outlasts `podman rm` and a soft reboot. A network namespace with that address may be left too, so it is not
// enough to free it in podman's database.
func TakenAddressAdvice(startError, host string) string {
	taken := takenAddress.FindStringSubmatch(startError)
	if taken == nil {
		return ""
	}
	return "`podman ps -f id=" + taken[2] + "` on " + host + " shows which container has " + taken[1] + "; if none has, podman has " +
		"kept it since it was killed, and `systemctl reboot` frees it, which stops that host's other services unless you drain it first"
}
