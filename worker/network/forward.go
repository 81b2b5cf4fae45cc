// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package network forwards to worker/internal/network.
//
// Deprecated: drover no longer uses this path.
package network

import "drover/worker/internal/network"

const (
	AnswersTake = network.AnswersTake
	Nowhere     = network.Nowhere
)

type (
	Config     = network.Config
	Flow       = network.Flow
	Prober     = network.Prober
	Sender     = network.Sender
	TimedFence = network.TimedFence
)

var (
	AddFlows       = network.AddFlows
	Announce       = network.Announce
	Create         = network.Create
	Delete         = network.Delete
	DropAddress    = network.DropAddress
	Fence          = network.Fence
	FenceFlows     = network.FenceFlows
	Fenced         = network.Fenced
	Flows          = network.Flows
	HasAddress     = network.HasAddress
	Hears          = network.Hears
	HoldAddress    = network.HoldAddress
	Holder         = network.Holder
	HolderMAC      = network.HolderMAC
	Home           = network.Home
	HostAddress    = network.HostAddress
	Inode          = network.Inode
	LinkFor        = network.LinkFor
	ListenForNames = network.ListenForNames
	Mute           = network.Mute
	Open           = network.Open
	ParseFlows     = network.ParseFlows
	ResetPeers     = network.ResetPeers
	Unfence        = network.Unfence
	Uplinks        = network.Uplinks
	WhoHas         = network.WhoHas
	Within         = network.Within
)
