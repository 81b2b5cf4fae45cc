// Package stock tests that Debian's servers move as they are installed, and that a GO means that they work afterwards.
//
// Each server gets a cluster of its own. apt installs it on one host, with its own unit and its default settings, and
// drover prepare on the other. It is adopted, moved there and back, recovered after a power cut, and restarted. No step
// has a flag that a server needs for itself, except --fallback cold where the table says why. Node.js has no unit in
// Debian, and gets the plainest one.
//
// testdata/use.py is the client. It runs on the host that has the server, because many listen only on loopback. Before the
// first move it uses one function, to store data. After each step it reads that data, reloads the server, and uses
// functions that the process has not used on its first host.
//
//	go test ./testenv/e2e/stock -run TestMariaDB
package stock
