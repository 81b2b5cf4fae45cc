package container

import "context"

// Names returns the names of podman's containers, by id.
func Names(ctx context.Context) (map[string]string, error) {
	var all []struct {
		ID    string
		Names []string
	}
	err := podman{}.ask(ctx, &all, "ps", "--all", "--format", "json")
	names := map[string]string{}
	for _, c := range all {
		if len(c.Names) > 0 {
			names[c.ID] = c.Names[0]
		}
	}
	return names, err
}
