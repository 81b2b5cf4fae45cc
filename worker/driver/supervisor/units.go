package supervisor

import (
	"context"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/coreos/go-systemd/v22/dbus"

	"drover/internal/errs"
)

// Units reads and controls units of any type over one connection to systemd. On a host without systemd it lists none.
type Units struct{ conn *dbus.Conn }

// OpenUnits connects to systemd, if that is this host's first process. The caller closes the result.
func OpenUnits(ctx context.Context) (u Units, err error) {
	if Booted() {
		u.conn, err = connect(ctx)
	}
	return u, err
}

// Close ends the connection.
func (u Units) Close() {
	if u.conn != nil {
		u.conn.Close()
	}
}

// Definition is what a unit's files say, and its present state.
type Definition struct {
	Name        string
	File        string   // "" if there is no such unit
	Starts      string   // the service of a timer, socket or path unit
	TriggeredBy []string // the timer, socket and path units of a service
	Requires    []string // units without which it does not run
	Wants       []string // units that it only wants, or follows
	OnFailure   []string // units that its failure starts
	Active      bool
	Enabled     bool

	// Of a service:
	Commands      [][]string
	Stops         [][]string // the commands of its stop
	Variables     []string   // Environment=
	VariableFiles []string   // EnvironmentFile=
	Credentials   []Credential
	User, Dir     string
	Dirs          []string // that systemd makes for it
	Cgroup        string
	Main          int
	Busy          bool // it has processes, or is about to
	// Changing says that a start or stop is queued or under way, and Activating that its start is under way.
	Changing, Activating bool
	Began                time.Time // its last start

	// Of a timer:
	CalendarOnly bool      // it counts from no event, such as a boot
	Last         time.Time // when it last elapsed, or else when it was started
}

// Describe returns a unit's definition.
func (u Units) Describe(ctx context.Context, name string) (d Definition, err error) {
	if d.Name = name; u.conn == nil || name == "" {
		return d, nil
	}
	general, err := u.conn.GetUnitPropertiesContext(ctx, name)
	if err != nil || general["LoadState"] != "loaded" {
		return d, errs.Wrap(err, "ask systemd for %s", name)
	}
	list := func(keys ...string) (all []string) {
		for _, key := range keys {
			some, _ := general[key].([]string)
			all = append(all, some...)
		}
		return all
	}
	d.File, _ = general["FragmentPath"].(string)
	d.TriggeredBy, d.Requires, d.Wants = list("TriggeredBy"), list("Requires", "Requisite", "BindsTo", "PartOf"), list("Wants", "After")
	d.Requires = slices.DeleteFunc(d.Requires, isDataCheck) // each host makes its own
	d.OnFailure = list("OnFailure")
	d.Active, d.Enabled = general["ActiveState"] == "active", general["UnitFileState"] == "enabled"
	if started := list("Triggers"); len(started) > 0 {
		d.Starts = started[0]
	}
	var typed map[string]any
	switch filepath.Ext(name) {
	case ".service":
		typed, err = u.conn.GetUnitTypePropertiesContext(ctx, name, "Service")
		d.readService(general, typed)
	case ".timer":
		typed, err = u.conn.GetUnitTypePropertiesContext(ctx, name, "Timer")
		d.readTimer(general, typed)
	}
	return d, errs.Wrap(err, "ask systemd for %s", name)
}

// commandsIn returns the command lines of a service's settings.
func commandsIn(service map[string]any, settings ...string) (all [][]string) {
	for _, setting := range settings {
		commands, _ := service[setting].([][]any) // path, arguments, …
		for _, c := range commands {
			if words, _ := c[1].([]string); len(words) > 0 {
				all = append(all, words)
			}
		}
	}
	return all
}

func (d *Definition) readService(general, service map[string]any) {
	d.Commands = commandsIn(service, "ExecStart", "ExecStartPre", "ExecStartPost", "ExecCondition", "ExecReload")
	d.Stops = commandsIn(service, "ExecStop", "ExecStopPost")
	var state unit
	state.inspectRun(general, service)
	main, _ := service["MainPID"].(uint32)
	dir, _ := service["WorkingDirectory"].(string)
	d.Credentials = credentialsOf(service)
	d.Variables, _ = service["Environment"].([]string)
	if service["DynamicUser"] != true {
		d.User, _ = service["User"].(string)
	}
	d.Cgroup, _ = service["ControlGroup"].(string)
	d.Main, d.Dir, d.Dirs, d.VariableFiles = int(main), strings.TrimLeft(dir, "!-"), dirsOf(service), variableFilesOf(service)
	d.Changing, d.Activating, d.Began = state.hasJob || state.state == "activating" || state.state == "deactivating", state.state == "activating", state.began
	d.Busy = state.hasJob || state.runs() || d.Active && !state.remains
}

func (d *Definition) readTimer(general, timer map[string]any) {
	relative, _ := timer["TimersMonotonic"].([][]any)
	last, _ := timer["LastTriggerUSec"].(uint64)
	if last == 0 {
		last, _ = general["InactiveExitTimestamp"].(uint64)
	}
	if d.CalendarOnly = len(relative) == 0; last != 0 {
		d.Last = time.UnixMicro(int64(last)).UTC()
	}
}

// List returns the sorted names of the units in a state, such as "active" or "running", that match a pattern.
func (u Units) List(ctx context.Context, state string, patterns ...string) (names []string, err error) {
	if u.conn == nil {
		return nil, nil
	}
	all, err := u.conn.ListUnitsByPatternsContext(ctx, []string{state}, patterns)
	for _, one := range all {
		names = append(names, one.Name)
	}
	slices.Sort(names)
	return names, errs.Wrap(err, "list systemd's units")
}

// Reload makes systemd read all units again.
func (u Units) Reload(ctx context.Context) error {
	if u.conn == nil {
		return nil
	}
	return reload(ctx, u.conn)
}

// SetActive starts or stops one unit, and none that depend on it or that it depends on.
func (u Units) SetActive(ctx context.Context, name string, active bool) error {
	change, verb := u.conn.StopUnitContext, "stop"
	if active {
		change, verb = u.conn.StartUnitContext, "start"
	}
	ended := make(chan string, 1)
	if _, err := change(ctx, name, "ignore-dependencies", ended); err != nil {
		return errs.Wrap(err, "%s %s", verb, name)
	}
	select {
	case how := <-ended:
		if how != "done" {
			return errs.New(errs.Failed, "the %s of %s ended as %q", verb, name, how).WithNext("see `systemctl status %s`", name)
		}
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// SetEnabled does what `systemctl enable` or `systemctl disable` does.
func (u Units) SetEnabled(ctx context.Context, name string, enabled bool) (err error) {
	if enabled {
		_, _, err = u.conn.EnableUnitFilesContext(ctx, []string{name}, false, false)
	} else {
		_, err = u.conn.DisableUnitFilesContext(ctx, []string{name}, false)
	}
	if err != nil {
		return errs.Wrap(err, "change whether a boot starts %s", name)
	}
	return u.Reload(ctx)
}

// StartPaths returns LocalPaths, and the files that systemd reads for each start: variables and portable credentials.
func (d Definition) StartPaths() []string {
	return slices.Concat(d.LocalPaths(), d.VariableFiles, portableFiles(d.Credentials))
}

// Handlers describes the services that the failure of any of the units starts.
func (u Units) Handlers(ctx context.Context, of ...Definition) (all []Definition, err error) {
	for _, d := range of {
		for _, name := range d.OnFailure {
			handler, err := u.Describe(ctx, name)
			if err != nil {
				return nil, err
			}
			if handler.File != "" && filepath.Ext(name) == ".service" {
				all = append(all, handler)
			}
		}
	}
	return all, nil
}

// LocalPaths returns the files and directories with which an administrator defines or changes the unit. They need not
// exist.
func (d Definition) LocalPaths() (paths []string) {
	if d.File == "" {
		return nil
	}
	names := []string{d.Name}
	if prefix, _, is := strings.Cut(d.Name, "@"); is {
		names = append(names, prefix+"@"+filepath.Ext(d.Name))
	}
	for _, name := range names {
		paths = append(paths, filepath.Join(units, name+".d"), filepath.Join(units+".control", name+".d"))
		if !strings.HasPrefix(d.File, "/run/") { // another host may keep in /etc what is generated here
			paths = append(paths, filepath.Join(units, name))
		}
	}
	return append(paths, d.File)
}
