package podman

import (
	"encoding/json"

	"drover/worker/driver/container/manager"
)

// Binds maps the paths of a container's volumes and bind mounts to their sources on its host.
func Binds(r manager.Records) map[string]string {
	var cfg manager.Config
	_ = json.Unmarshal(r.Files[specFile], &cfg) // the records of another manager have none
	all := map[string]string{}
	for _, m := range cfg.Mounts {
		if m.IsBind() {
			all[m.Destination] = m.Source
		}
	}
	return all
}
