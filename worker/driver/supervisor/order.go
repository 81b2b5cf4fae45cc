package supervisor

import (
	"context"
	"slices"
	"strings"

	"drover/internal/errs"
)

// DependentsError is the cause of a refusal by StopsAlone.
type DependentsError struct {
	Units []string // that would stop with the service
}

func (e *DependentsError) Error() string { return "would also stop " + strings.Join(e.Units, ", ") }

// StartsAfter returns the services that systemd starts before a unit, directly or through one other service such as
// postgresql.service.
func (s Service) StartsAfter(ctx context.Context) ([]string, error) {
	if s.Manager != systemdName || !Booted() {
		return nil, nil
	}
	c, err := connect(ctx)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	all := []string{s.Name}
	for i, direct := 0, 0; i <= direct; i++ {
		p, err := c.GetUnitPropertyContext(ctx, all[i], "After")
		if err != nil {
			return nil, errs.Wrap(err, "ask what starts before %s", all[i])
		}
		units, _ := p.Value.Value().([]string)
		all = append(all, slices.DeleteFunc(units, func(u string) bool { return !strings.HasSuffix(u, ".service") })...)
		if i == 0 {
			direct = len(all) - 1
		}
	}
	return all[1:], nil
}

// PackagedFile returns the path of a unit's file if that lies where packages put theirs, and otherwise "".
func (s Service) PackagedFile(ctx context.Context) (string, error) {
	if s.Manager != systemdName || !Booted() {
		return "", nil
	}
	c, err := connect(ctx)
	if err != nil {
		return "", err
	}
	defer c.Close()
	p, err := c.GetUnitPropertyContext(ctx, s.Name, "FragmentPath")
	if err != nil {
		return "", errs.Wrap(err, "ask for the file of %s", s)
	}
	if file, _ := p.Value.Value().(string); strings.HasPrefix(strings.TrimPrefix(file, "/usr"), "/lib/") {
		return file, nil
	}
	return "", nil
}
