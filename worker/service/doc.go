// Package service manages the workloads of one host. A workload has one process tree at a time, a stored record, and
// an epoch: a number that the coordinators raise whenever they give the workload to a host.
//
// Host connects the packages below this one, and passes the worker's calls on to them. Each imports only those listed
// before it:
//
//	registry   each workload's lock, record and status
//	attached   the start files and jobs that follow a workload
//	access     who can reach a workload through the firewalls of its hosts
//	signals    signals for a tree's processes
//	stops      asking a program to end, without killing it
//	keepers    the helper process that watches each tree
//	services   whether systemd, docker or podman may start a workload
//	arrivals   whether a workload works after a move or a recovery
//	follow     the end of a tree, and the start of the next
//	traffic    held and blocked packets; the repair of addresses and firewall rules
//	dumps      what all dumps with CRIU share
//	orders     start, stop, restart, update, release and remove
//	ownership  trees whose workload belongs to another host by now
//	restores   restoring a checkpoint or a restore point
//	moves      the source's and the target's side of a migration
//	capture    taking checkpoints and restore points
//	startup    what happened while no worker ran
//
// What depends on a workload's kind is left to its driver (worker/driver). Nothing here contacts another host
// or decides who owns a workload; requests with an outdated epoch are only rejected.
//
// Start with newHost in host.go. The tests on real hosts for all of these packages are in this folder.
package service
