// Package worker is the daemon that runs as root on each host. It connects the packages below it, which README.md lists.
// It answers the coordinators' calls (worker/api; api_server.go), serves other workers' channels, sends a heartbeat every
// second, and asks for the verdict of any move that no leader has contacted.
//
// It owns the journal, the image directory, the server and the loops. It makes no decisions about moves, and touches no
// tree itself. Start with New and Run. Helper runs the helper processes, which the daemon starts from the same binary.
package worker
