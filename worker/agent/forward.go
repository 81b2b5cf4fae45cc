// Code generated from the API of release ef5b2146. DO NOT EDIT.

// Package agent forwards to worker/internal/agent.
//
// Deprecated: drover no longer uses this path.
package agent

import "drover/worker/internal/agent"

const (
	SeatName    = agent.SeatName
	StandInName = agent.StandInName
)

type (
	Agent           = agent.Agent
	Config          = agent.Config
	Doctor          = agent.Doctor
	NetworkSettings = agent.NetworkSettings
	Parts           = agent.Parts
	Workloads       = agent.Workloads
)

var (
	CheckSpill = agent.CheckSpill
	New        = agent.New
	Seat       = agent.Seat
	StandIn    = agent.StandIn
	Version    = agent.Version
)
