// Package pace gives a host's programs priority over copying.
//
// Nice lowers the worker's priority according to the Priority of its work. CPU limits it to a configured share of the
// CPUs (NewCPU), or to a share that a governor adjusts to the programs' wait (Yield). During a cut-over a tree is
// paused, so nothing is limited and the worker runs at its original priority.
package pace
