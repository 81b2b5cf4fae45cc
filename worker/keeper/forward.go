// Code generated from the API of release ef5b2146. DO NOT EDIT.

// Package keeper forwards to worker/internal/keeper. cmd/drover calls Main through it.
package keeper

import "drover/worker/internal/keeper"

const (
	BeatEvery    = keeper.BeatEvery
	Group        = keeper.Group
	OutputInside = keeper.OutputInside
)

type (
	Client  = keeper.Client
	Config  = keeper.Config
	Dir     = keeper.Dir
	Filling = keeper.Filling
	Launch  = keeper.Launch
	Mount   = keeper.Mount
	State   = keeper.State
)

var (
	Birth         = keeper.Birth
	EndFiller     = keeper.EndFiller
	EndStrays     = keeper.KillOrphanedCRIU
	Gone          = keeper.Gone
	IDs           = keeper.IDs
	KillTree      = keeper.KillTree
	Main          = keeper.Main
	PathOf        = keeper.PathOf
	ReadFilling   = keeper.ReadFilling
	ReadState     = keeper.ReadState
	Spawn         = keeper.Spawn
	StartFiller   = keeper.StartFiller
	StartGuard    = keeper.StartGuard
	StartInjector = keeper.StartInjector
	SweepTemp     = keeper.SweepTemp
)
