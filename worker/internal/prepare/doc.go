// Package prepare makes a host able to take the workloads of others.
//
// On a workload's owner, Find lists its packages, accounts and files; start with needs.go. On the other host, Target
// compares that with what is there, and adds what is missing. It replaces nothing, and keeps no record of its progress:
// each call compares anew.
package prepare
