package docker

import "drover/worker/driver/container/manager"

// Binds maps the paths of a container's volumes and bind mounts to their sources on its host. ok is false if the records
// are not docker's.
func Binds(r manager.Records) (all map[string]string, ok bool) {
	d, err := parseRecords(r)
	all = map[string]string{}
	for _, m := range d.is.Mounts {
		all[m.Destination] = m.Source
	}
	return all, err == nil
}
