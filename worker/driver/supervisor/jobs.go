package supervisor

import "context"

// Jobs returns the units of Type=oneshot that are running, such as those that timers start.
func Jobs(ctx context.Context) (map[string]bool, error) {
	c, err := connect(ctx)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	starting, err := c.ListUnitsByPatternsContext(ctx, []string{"activating"}, []string{"*.service"})
	jobs := map[string]bool{}
	for _, u := range starting {
		if kind, err := c.GetServicePropertyContext(ctx, u.Name, "Type"); err == nil && kind.Value.Value() == "oneshot" {
			jobs[u.Name] = true
		}
	}
	return jobs, err
}
