package container

import "drover/worker/records"

// Environment implements driver.Inspector.
func (inspector) Environment(r records.Record) ([]string, error) {
	return r.Place.Container.Environment()
}
