// Package service owns the workloads of one host. A workload has one process tree at a time, a stored record, and an
// epoch: a number that the coordinators raise whenever they give the workload to a host.
//
// Start with Service in service.go. It is one workload, with the lock for all its changes, its life and its resources.
// Host (host.go) holds the services, and its methods answer the worker's calls. The name of a file begins with its topic:
//
//	order       what an operator orders: start, stop, continue, restart, update, release, remove
//	follow      waits for a tree's end, records the cause, frees what it had, and starts or finds the next
//	keeper      makes sure that each tree has its helper process (worker/keeper)
//	manager     whether systemd, docker or podman may start the workload here
//	move        lends a workload to a move: Source for the host that it leaves, Reservation for the target
//	checkpoint  takes a checkpoint: one complete image in a directory
//	points      takes restore points for worker/protection: Taker
//	capture     what those two share
//	dump        what they share with moves: CRIU's options, and undoing a dump that did not finish
//	restore     brings a workload back from a checkpoint or a point, with its memory or only with its files
//	ownership   fences a tree whose workload belongs to another host by now
//	compose     which services of a project are down or new, their order, and what a boot does to them
//	signals     signals for a tree's processes, which never hit one that has reused a pid
//	traffic     blocks and delays packets, and repairs addresses and rules that another program removes
//	startup     catches up with ends, boots, upgrades and half-done changes when a worker starts
//	unmanaged   finds the units, containers and listening programs that drover does not manage
//
// This package orders the steps, holds the locks and keeps the record in step. Others do the work: a driver what depends
// on the workload's kind, worker/snapshot reads and writes checkpoints and points, and internal/model/restart decides
// what follows a tree's end. Nothing here contacts another host or decides who owns a workload; requests with an outdated
// epoch are only rejected.
//
// # Terms
//
// A disarmed service cannot start at all, for example while it is frozen or lives on another host. A pinned one cannot
// start after the next boot. Rearming gives it back to its manager. worker/driver/supervisor does all three.
//
// A tree of an older epoch is a stale copy. It is fenced: frozen and without its address, but killed only on request.
//
// A hold is a dump or restore that CRIU has completed except for the last step. The tree's keeper keeps it open until the
// verdict, the coordinators' decision to commit a move or to roll it back.
//
// # Tests
//
// Those in this folder run real CRIU on test hosts. Other tests get a Host with a fake engine and driver (Parts) from
// testenv/fakehost.
package service
