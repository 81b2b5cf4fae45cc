// Code generated from the API of release ef5b2146. DO NOT EDIT.

// Package cutover forwards to worker/internal/session/cutover.
//
// Deprecated: drover no longer uses this path.
package cutover

import "drover/worker/internal/session/cutover"

const (
	Again       = cutover.Again
	CatchUpTime = cutover.CatchUpTime
	ColdRounds  = cutover.ColdRounds
	Freeze      = cutover.Freeze
	GiveUp      = cutover.GiveUp
	MinRest     = cutover.MinRest
)

type (
	Choice     = cutover.Choice
	Costs      = cutover.Costs
	Files      = cutover.Files
	Limits     = cutover.Limits
	Prediction = cutover.Prediction
	Round      = cutover.Round
	Shape      = cutover.Shape
	State      = cutover.State
)

var (
	CatchesUp      = cutover.CatchesUp
	CatchesUpAgain = cutover.CatchesUpAgain
	ColdIsReady    = cutover.ColdIsReady
	Compared       = cutover.Compared
	Forecast       = cutover.Forecast
	Imaged         = cutover.Imaged
	LimitsOf       = cutover.LimitsOf
	Predict        = cutover.Predict
	PredictCold    = cutover.PredictCold
	Watched        = cutover.Watched
)
