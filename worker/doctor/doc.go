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
// Start with checks.go, which lists the checks in their order. The name of a file begins with its topic:
//
//	processes    namespaces, sessions, states of threads; on the target pids, users and cgroup limits
//	descriptors  anonymous inodes, inotify, pidfds, devices, terminals, file locks
//	files        open and mapped files, which CRIU reopens by path; programs, mounts, the root directory
//	volumes      the directories that move with a workload: who else uses them, and whether they fit
//	sockets      TCP connections, unix sockets and pipes, and whether their other ends survive a move
//	network      the address, ports, the network namespace
//	ipc          shared memory, message queues, semaphores
//	memory       how much memory the tree needs, and of which kinds
//	sets         workloads that must move together, because they talk to each other on this host
//	machine      CPU, kernel, CRIU, the worker's capabilities
//
// Most topics gather facts in TOPIC_source.go and TOPIC_target.go, and turn them into findings in separate methods.
// Package check has what they share. Checks for one kind of workload lie with its driver, in check*.go of
// worker/driver/unit and worker/driver/container/manager.
package doctor
