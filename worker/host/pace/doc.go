// Package pace gives a host's programs priority over copying.
//
// Nice lowers the worker's priority according to the Priority of its work. CPU limits it to a configured share of the
// CPUs (NewCPU), or to a share that a governor adjusts to the programs' wait (Yield). During a cut-over a tree is
// paused, so nothing is limited and the worker runs at its original priority.
//
// Bandwidth is limited elsewhere: --bandwidth and `drover limit` limit one migration, and `drover host limit` limits
// all migrations from a host. Neither applies to a cut-over.
//
// # Modes
//
// Copying yields the CPUs to the workloads of both hosts, so it is slow on a saturated host. The source picks a mode
// for each round. With several moves, the most urgent mode applies.
//
//   - Yielding is for the first two rounds, for waiting, and for all of the policy gentle. The worker's threads have
//     nice 5 and slices of 20 ms. The tolerated wait is 3 %, and copying gets at least 7 % of the CPUs.
//   - Pressing replaces yielding under must-move, or after half of --deadline. The threads have slices of 20 ms. The
//     tolerated wait is 15 %, and copying gets at least 30 %.
//   - Closing is for the last rounds and for throttled ones, and hurrying is for the freeze. In both, the threads have
//     their normal priority and may use all CPUs.
//
// Every 50 ms each worker reads cpu.stat and cpu.pressure of the tree and of the workloads that drover runs. If they
// waited for a CPU for more than the tolerated part of that time, copying's share shrinks by 40 %. Otherwise it grows
// by 10 %.
//
//   - While a fifth of a CPU has been idle lately, no wait counts: it is for a CPU to wake up, or for the workload's
//     own threads. So copying takes the time that nobody else wants.
//   - If the workloads want three quarters of all CPUs, every wait counts.
//   - If they have kept 0.8 CPUs busy in any 50 ms, only the wait beyond that of the ten seconds before this mode
//     counts.
//   - A lighter workload mostly waits for requests. Only the priority protects it, as on a kernel without pressure
//     accounting.
//
// Rounds start closing after the second one. While more than 1 GiB is left, they keep yielding as long as each halves
// it.
//
// The share is the whole worker's, and other moves can use it up. So a round waits at most 100 ms at a time, and 10 s at its
// end. Once its freeze is granted, it closes.
//
// Since Linux 6.12, a long slice lets waking threads preempt the worker. A much higher nice value would make it miss
// heartbeats. Closing rounds do not yield, because what they leave is sent in the freeze. Use `--policy must-move` if a
// move off a saturated host takes too long.
//
// # Fixed limits
//
// Two worker keys add fixed limits:
//
//   - copy_cpu limits the worker's average CPU time, in percent of all CPUs. It excludes CRIU and the kernel's network
//     processing. Unused time carries over for 100 ms, and excess causes a wait of at most 10 s. The hash tracker may
//     be held back only between rounds. Do not set cpu.max on the worker instead: that also slows cut-overs.
//   - copy_nice sets the worker's nice value while no cut-over is in progress. Keepers and fillers do not inherit it.
//     It needs CAP_SYS_NICE. Nice values have no effect between cgroups with the cpu controller; use CPUWeight= there.
package pace
