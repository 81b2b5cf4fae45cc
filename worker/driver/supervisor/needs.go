package supervisor

import (
	"context"
	"path/filepath"
	"slices"
	"strings"

	"github.com/coreos/go-systemd/v22/dbus"

	"drover/internal/errs"
)

// StartNeeds is what the unit of a service names.
type StartNeeds struct {
	Commands      [][]string // of all Exec…= settings; each begins with its program
	Dir           string     // WorkingDirectory=
	Files         []string   // environment files, credentials, drop-ins, and last the unit's own file
	Users, Groups []string   // names or numbers
	Requires      []string   // the services without which it does not start
}

// StartNeedsOf reads the unit of a service, which need not run.
func StartNeedsOf(ctx context.Context, name string) (n StartNeeds, err error) {
	err = withUnit(ctx, Systemd(name).Name, func(c *dbus.Conn, u unit) error {
		service, err := c.GetUnitTypePropertiesContext(ctx, u.name, "Service")
		if err != nil || !u.loaded {
			return err
		}
		for _, key := range []string{"Condition", "StartPre", "Start", "StartPost", "Reload", "Stop", "StopPost"} {
			commands, _ := service["Exec"+key].([][]any) // path, arguments, …: org.freedesktop.systemd1(5)
			for _, command := range commands {
				program, _ := command[0].(string)
				if words, _ := command[1].([]string); len(words) > 0 {
					n.Commands = append(n.Commands, append([]string{program}, words[1:]...))
				}
			}
		}
		text := func(key string) string { s, _ := service[key].(string); return s }
		n.Dir = strings.TrimLeft(text("WorkingDirectory"), "!-")
		n.Groups, _ = service["SupplementaryGroups"].([]string)
		n.Users, n.Groups = []string{text("User")}, append(n.Groups, text("Group"))
		dropIns := slices.DeleteFunc(u.dropIns, func(path string) bool { return !isUnitFile(u.name, path) })
		n.Files = slices.Concat(u.variables, portableFiles(credentialsOf(service)), dropIns, []string{u.source, u.file, filepath.Join(units, u.name)}) // the last may be a link
		n.Requires = slices.DeleteFunc(slices.Concat(u.requires, u.bound), func(other string) bool { return filepath.Ext(other) != ".service" })
		return nil
	})
	return n, errs.Wrap(err, "read the unit %s", name)
}

// Presence says what a host does with a unit by itself.
type Presence struct {
	Name  string // not an alias
	Known bool   // it has a file
	// Runs and Boots are false for a unit that drover keeps from starting.
	Runs, Boots bool
	Masked      bool
	WantedBy    []string
	// Umbrellas are the units that start it and have no other part, as postgresql.service does for a host's only cluster.
	Umbrellas []string
}

// PresenceOf describes services, by the given names. A host without systemd has none.
func PresenceOf(ctx context.Context, names ...string) (map[string]Presence, error) {
	all := map[string]Presence{}
	if !Booted() || len(names) == 0 {
		return all, nil
	}
	c, err := connect(ctx)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	for _, name := range names {
		if filepath.Ext(Systemd(name).Name) != ".service" {
			continue
		}
		u, err := inspectUnit(ctx, c, Systemd(name).Name)
		if err != nil {
			return nil, errs.Wrap(err, "ask systemd for %s", name)
		}
		p := Presence{Name: u.name, Known: u.known, Masked: u.masked, WantedBy: u.wantedBy}
		if u.loaded && !exists(dropIn(u.name)) && !exists(pinDropIn(u.name)) {
			if p.Runs, p.Boots = u.runs(), u.boots(ctx, c); p.Boots {
				p.Umbrellas = u.umbrellas(ctx, c)
			}
		}
		all[name] = p
	}
	return all, nil
}

func (u unit) umbrellas(ctx context.Context, c *dbus.Conn) (all []string) {
	template, _, _ := strings.Cut(u.name, "@")
	for _, name := range u.wantedBy {
		if name == template+".service" || name == template+".target" {
			general, _ := c.GetUnitPropertiesContext(ctx, name) // one that has just been unloaded starts nothing
			if slices.Equal(related(general, "ConsistsOf"), []string{u.name}) {
				all = append(all, name)
			}
		}
	}
	return all
}
