package imported

import "drover/worker/internal/tree/records"

// Environment implements Owner.
func (Driver) Environment(r records.Record) ([]string, error) { return r.Place.Container.Environment() }
