// Package prepare makes a host able to take the workloads of others.
//
// On a workload's owner, Find lists what the workload is known to need, and Target.HostNeeds all that its host has: packages
// with their sources, timers and accounts. On the other host, Target.Prepare compares both with what is there, and adds
// what is missing; start with target.go. The first list only says what is a failure, and what may be passed over.
//
// Each call compares anew, so one that was interrupted is simply repeated.
package prepare
