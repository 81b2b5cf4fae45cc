// Package setsim moves a set of three workloads on a model of two hosts. In some schedules members move cold.
//
// Production's code decides: record.State.Apply, moves.Next, and the verdicts' programs of worker/move/rules, one
// operation at a time. The rest is a model: messages that are lost, late or repeated, leaders that change, sessions that
// fail, trees that die, hosts that fall silent or reboot, and an operator who aborts. A schedule follows from its seed.
//
// After every step each workload runs at most once, all have the same verdict, and no RECLAIM discards what one of them has
// written while clients could reach it. In the end all have moved, or none.
// The only exception is a member that dies on the target while the source is gone. Package sim covers what a single
// migration has to survive, such as a crash within an operation.
package setsim
