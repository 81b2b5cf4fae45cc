// Package stock tests that Debian's servers move as they are installed, and that a GO means that they work afterwards.
//
// Each server gets a cluster of its own. apt installs it on one host, with its own unit and its default settings, and
// drover prepare on the other. It is adopted, moved there and back, recovered after a power cut, and restarted. Node.js has
// no unit in Debian, and gets the plainest one. Only RabbitMQ needs a change and a restart first. dovecot and Samba move
// cold, and Samba gets a line in its settings.
//
// testdata/use.py is the client. It runs on the host that has the server, because many listen only on loopback. Before the
// first move it uses one function, to store data. After each step it reads that data, reloads the server, and uses
// functions that the process has not used on its first host.
//
//	go test ./testenv/e2e/stock -run TestMariaDB
package stock
