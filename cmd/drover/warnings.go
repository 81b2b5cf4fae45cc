package main

import (
	"drover/cmd/drover/internal/render"
	"drover/coordinator/api"
)

// warned remembers the warnings that a command has printed while it follows a plan or a maintenance.
type warned map[api.Warning]bool

// sayNew prints the warnings that are new. It returns those that a view has yet to show: all for JSON, and none otherwise.
func (said warned) sayNew(a *app, all []api.Warning) []api.Warning {
	if a.json {
		return all
	}
	for _, w := range all {
		if !said[w] {
			said[w] = true
			a.Say("%s", render.WarningText(w))
		}
	}
	return nil
}
