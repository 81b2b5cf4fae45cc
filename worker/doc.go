// Package worker is the worker daemon, which runs as root on each host and connects the other worker packages. It serves
// coordinators (worker/api) and other workers' channels, holds the sessions, sends a heartbeat every second, and asks
// for the verdict of any session that no leader has contacted.
//
// It owns the daemon's resources: the journal, the image directory, the server and the loops. It makes no migration
// decisions and touches no tree itself. Start with New and Run.
package worker
