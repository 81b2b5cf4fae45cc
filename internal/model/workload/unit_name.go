package workload

import (
	"path"
	"slices"
)

var unitTypes = []string{".service", ".socket", ".timer", ".path", ".target", ".scope", ".slice", ".mount", ".automount", ".swap", ".device"}

// UnitName adds ".service" to a name without one of systemd's types, as systemctl does. It leaves "" alone.
func UnitName(name string) string {
	if name == "" || slices.Contains(unitTypes, path.Ext(name)) {
		return name
	}
	return name + ".service"
}
