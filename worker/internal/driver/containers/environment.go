package containers

import "drover/worker/internal/state/records"

// Environment implements driver.Inspector.
func (inspector) Environment(r records.Record) ([]string, error) {
	return r.Place.Container.Environment()
}
