package jobs

import (
	"bytes"
	"cmp"
	"io"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/coreos/go-systemd/v22/unit"
	"golang.org/x/sys/unix"
)

// lingering has a file for each user whose own systemd runs without a login.
const lingering = "/var/lib/systemd/linger"

// UserUnit is a unit that such a user has enabled.
type UserUnit struct {
	User, Home string
	Link       string // which enables it
}

// UserUnits returns the units that the users' own systemd starts at boot.
func UserUnits() (all []UserUnit) {
	users, _ := os.ReadDir(lingering) // most hosts have none
	for _, u := range users {
		all = append(all, unitsOfUser(u.Name(), homeOf(u.Name()))...)
	}
	return all
}

func unitsOfUser(name, home string) (all []UserUnit) {
	links, _ := filepath.Glob(home + "/.config/systemd/user/*.target.wants/*") // a home with a bad pattern has none
	for _, link := range links {
		if exists(link) {
			all = append(all, UserUnit{name, home, link})
		}
	}
	return all
}

// IsJob reports whether the unit is a timer or a path unit.
func (u UserUnit) IsJob() bool { return path.Ext(u.Link) == ".timer" || path.Ext(u.Link) == ".path" }

// candidate describes a user's job. No gate can switch it, so it cannot follow a workload.
func (u UserUnit) candidate() Candidate {
	name := path.Base(u.Link)
	file, _ := filepath.EvalSymlinks(u.Link) // it may just have been removed
	service := cmp.Or(append(settingOf(file, "Unit"), strings.TrimSuffix(name, path.Ext(name))+".service")...)
	names := []string{service}
	if template, _, isInstance := strings.Cut(service, "@"); isInstance {
		names = append(names, template+"@.service")
	}
	var commands []string
	for _, dir := range []string{u.Home + "/.config/systemd/user", path.Dir(file)} {
		for _, name := range names {
			if commands == nil {
				commands = settingOf(path.Join(dir, name), "ExecStart")
			}
		}
	}
	for i, command := range commands {
		commands[i] = strings.ReplaceAll(strings.TrimLeft(command, "@-:+!"), "%h", u.Home)
	}
	j := Job{File: u.Link, User: u.User, Command: cmp.Or(strings.Join(commands, "; "), service)}
	c := Candidate{Job: j, Program: j.asProgram(u.Home), transient: true}
	return c.withScripts()
}

// settingOf returns the values of a setting in a unit's file. Its user may have put anything in its place.
func settingOf(file, name string) (values []string) {
	f, err := os.OpenFile(file, os.O_RDONLY|unix.O_NONBLOCK|unix.O_NOCTTY, 0)
	if err != nil {
		return nil
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return nil
	}
	text, _ := io.ReadAll(io.LimitReader(f, maxText)) // what cannot be read names nothing
	options, _ := unit.DeserializeOptions(bytes.NewReader(text))
	for _, o := range slices.DeleteFunc(options, func(o *unit.UnitOption) bool { return o.Name != name }) {
		values = append(values, o.Value)
	}
	return values
}

func userJobs() (all []Candidate) {
	for _, u := range UserUnits() {
		if u.IsJob() {
			all = append(all, u.candidate())
		}
	}
	return all
}
