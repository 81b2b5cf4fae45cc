package imported

import "drover/worker/internal/state/records"

// Environment implements Owner.
func (Driver) Environment(r records.Record) ([]string, error) { return r.Place.Container.Environment() }
