// Package firewalls tests workers whose hosts have firewalls.
//
// firewalls_test.go opens ufw and firewalld, which have Debian's defaults, as docs/firewalls.md and the doctor say. Workloads with
// each kind of address then keep their connections through a rollback, moves and reloads.
//
// access_test.go checks that the same clients reach a workload after moves, boots and recoveries. Drawn rule sets need no cluster:
//
//	go test ./worker/network/firewall -run SameClients -v -rapid.checks 1000
package firewalls
