// Package doctor checks in advance whether a workload's process tree can move. Doctor.Inspect examines the tree on its
// current host, the source, and returns an inventory: what a target needs, and what cannot be dumped. Doctor.Judge
// compares an inventory with a target. Neither changes anything or disturbs the tree.
//
// Each finding is GO; GO-WITH-FLAG, for which drover sets a CRIU option in Inventory.Options; or NO-GO, with a fix.
// Drains run unattended, so whatever would lose, outdate or expose data is NO-GO. Where an operator may know better, the
// finding names a decision that lifts it (check.Findings.Undecided). A warning is only for what harms nobody.
//
// A check is no guarantee, since the tree may open another file a moment later. The restore then fails while the source
// is still held, and the migration is rolled back.
//
// This package sets the order, and the checks are in one package for each topic:
//
//	processes    namespaces, sessions, pids, users, cgroup limits
//	descriptors  anonymous inodes, inotify, devices, terminals, file locks
//	files        open and mapped files, programs, mounts, the root directory
//	volumes      the directories that move with a workload
//	sockets      TCP connections, unix sockets, pipes
//	network      the address, ports, the network namespace
//	ipc          shared memory, message queues, semaphores
//	memory       how much memory the tree needs, and of which kinds
//	services     systemd units, configuration, the host's daemons
//	sets         workloads that must move together
//	machine      CPU, kernel, CRIU, the worker's capabilities
//
// Package base has what they share. Most topics gather facts in a type Source or Target, and turn them into findings in
// separate Check methods. To add a check, write it in its topic and call it from checks.go.
//
// Start with checks.go, which lists the checks.
package doctor
