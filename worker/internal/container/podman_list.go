package container

import "context"

// Names implements Runner.
func (p podman) Names(ctx context.Context) (map[string]string, error) {
	var all []struct {
		ID    string
		Names []string
	}
	err := p.ask(ctx, &all, "ps", "--all", "--format", "json")
	names := map[string]string{}
	for _, c := range all {
		if len(c.Names) > 0 {
			names[c.ID] = c.Names[0]
		}
	}
	return names, err
}
