package run

import (
	"slices"

	"drover/worker/records"
)

// Environment implements driver.Inspector.
func (inspector) Environment(r records.Record) ([]string, error) {
	var image, user []string
	if known := r.Spec.Resolved; known != nil {
		if user = known.Env; known.Image != nil {
			image = known.Image.Env
		}
	}
	return slices.Concat(user, image, r.Spec.Env), nil
}
