// Code generated from the API of release 3783d0c. DO NOT EDIT.

// Package settings forwards to worker/internal/tree/settings.
//
// Deprecated: drover no longer uses this path.
package settings

import "drover/worker/internal/tree/settings"

const MendControllers = settings.FixControllers

type (
	Limits   = settings.Limits
	List     = settings.List
	Schedule = settings.Schedule
	Settings = settings.Settings
	Thread   = settings.Thread
)

var (
	Around      = settings.Around
	Asked       = settings.Asked
	Controller  = settings.Controller
	Controllers = settings.Controllers
	Inherited   = settings.Inherited
	Load        = settings.Load
	Nodes       = settings.Nodes
	Offered     = settings.Offered
	Read        = settings.Read
	Uncarried   = settings.Uncarried
)
