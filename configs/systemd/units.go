// Package systemd holds the units that drover's daemons run as on hosts with systemd.
package systemd

import _ "embed"

// WorkerUnit is the text of drover-worker.service.
//
//go:embed drover-worker.service
var WorkerUnit []byte

// DrainUnit is the text of drover-drain.service.
//
//go:embed drover-drain.service
var DrainUnit []byte
