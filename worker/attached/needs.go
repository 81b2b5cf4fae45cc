package attached

import (
	"slices"

	workerapi "drover/worker/api"
	"drover/worker/prepare"
)

// Uses returns what a host needs beforehand for the start files, jobs and packages in an inventory.
func Uses(inv workerapi.Inventory) (u prepare.Uses, err error) {
	if len(inv.Attached) == 0 {
		return u, nil
	}
	b, err := parseBundle(inv.Attached)
	u.Files = b.Files.Needs
	for _, n := range b.Packages {
		p := workerapi.NeededPackage{Name: n.Name}
		if isFile(n.Path) {
			p.For = n.Path
		}
		u.Packages = append(u.Packages, p)
	}
	for _, j := range b.Jobs {
		if u.Users = append(u.Users, j.User); j.Unit == "" {
			u.Daemons = []string{"cron.service"}
		}
	}
	for _, root := range b.Files.Roots { // a script needs its interpreter, and a compiled program does not come along
		if root.IsProgram() && len(b.Jobs) > 0 {
			u.Commands = append(u.Commands, prepare.Command{Words: []string{root.Path}})
		}
	}
	u.Users = slices.DeleteFunc(u.Users, func(name string) bool { return name == "" })
	return u, err
}
