package prepare

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"

	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver/supervisor"
	"drover/worker/host/accounts"
	"drover/worker/host/packages"
	"drover/worker/keeper"
)

// Uses is what a workload uses of its host. Paths and accounts that the host lacks are ignored.
type Uses struct {
	// Commands each begin with a program. The files among their arguments are needed too.
	Commands []Command
	// Files are installed from their package, or else copied.
	Files []string
	// Units are services, with all that their files name.
	Units []string
	// Packages are needed whatever the files say.
	Packages []workerapi.NeededPackage
	// Users and Groups are names or numbers. Owners are further users, who only own files.
	Users, Groups, Owners []string
	// Daemons are units that each host must run, such as cron.service. They are started where they are installed anew.
	Daemons []string
}

// Command is a command line and its working directory, which may be "".
type Command struct {
	Words []string
	Dir   string
	// observed says that it was read from a process, which can forge it. It then leads only to applications' directories.
	observed bool
}

// Find returns a workload's needs. inv has only the host and the spec if the workload does not run. volumes are those of
// all workloads of this host. uses is what it needs besides what its tree and its unit show.
func Find(ctx context.Context, inv workerapi.Inventory, here accounts.Table, volumes []string, uses Uses) (workerapi.Needs, error) {
	spec := inv.Spec
	f := finder{
		Needs:    workerapi.Needs{Workload: spec.Name, Host: inv.Host, Unit: supervisor.Systemd(cmp.Or(inv.Unit, spec.Find.Unit)).Name},
		database: packages.ReadDatabase(""), data: slices.Concat(volumes, inv.FoundDirs()), packages: map[string]string{},
	}
	f.owners = f.database.Files()
	if manager, _ := spec.Container(); manager != "" {
		f.addManager(manager)
	}
	if !spec.Traits().OwnRoot {
		uses.addSpec(spec)
		f.data = append(f.data, uses.addTree(inv)...)
		if f.Unit != "" {
			uses.Units = append(uses.Units, f.Unit)
		}
		if len(inv.Processes) == 0 {
			f.Notes = append(f.Notes, fmt.Sprintf("%s does not run, so the libraries that it loads are not known", spec.Name))
		}
	}
	if err := uses.addUnits(ctx); err != nil {
		return workerapi.Needs{}, err
	}
	f.Users, f.Groups = neededAccounts(here, uses)
	f.Daemons = append(f.Daemons, uses.Daemons...)
	for _, c := range uses.Commands {
		f.addCommand(c)
	}
	for _, file := range uses.Files {
		f.add(file, anywhere)
	}
	f.addLocales()
	f.Packages = slices.Concat(topmost(f.database, f.packages), uses.Packages, f.Packages)
	f.Versions = maps.Clone(inv.Packages)
	isWaived := func(name string) bool { return slices.Contains(spec.Accepted, "package:"+name) }
	f.Packages = slices.DeleteFunc(f.Packages, func(p workerapi.NeededPackage) bool { return isWaived(p.Name) })
	maps.DeleteFunc(f.Versions, func(name, _ string) bool { return isWaived(name) })
	f.leaveOutData()
	return f.Needs, ctx.Err()
}

// addManager adds a container manager. A host that has its command, from whichever package, needs none of the owner's.
func (f *finder) addManager(name string) {
	command := findProgram(name, "/usr/bin:"+systemPath)
	if command == name {
		return
	}
	f.Packages = append(f.Packages, workerapi.NeededPackage{Name: f.ownerOf(command), For: command})
	if name == workload.Docker {
		f.Daemons = append(f.Daemons, "docker.service")
	}
}

// ownerOf returns the package of a path, or "".
func (f *finder) ownerOf(path string) string {
	if file, has := f.owners.At(path); has {
		return file.Package
	}
	return ""
}

// addSpec adds the command that drover starts, and its user.
func (u *Uses) addSpec(s workload.Spec) {
	if len(s.Command) == 0 {
		return
	}
	words := slices.Clone(s.Command)
	words[0] = findProgram(words[0], keeper.PathOf(s.Env))
	user, group, _ := strings.Cut(s.User, ":")
	u.Commands, u.Users, u.Groups = append(u.Commands, Command{Words: words, Dir: s.Dir}), append(u.Users, user), append(u.Groups, group)
}

// findProgram searches a PATH. It returns the name unchanged if that has a slash, or is not found.
func findProgram(name, path string) string {
	for _, dir := range filepath.SplitList(path) {
		if found, err := exec.LookPath(filepath.Join(dir, name)); err == nil && !strings.Contains(name, "/") {
			return found
		}
	}
	return name
}

// addTree adds the processes and the files that they read. It returns the files that they write.
func (u *Uses) addTree(inv workerapi.Inventory) (written []string) {
	for _, p := range inv.Processes {
		program, err := os.Readlink(proc.Path(p.Host, "exe"))
		if err != nil { // it has ended
			continue
		}
		dir, _ := os.Readlink(proc.Path(p.Host, "cwd"))
		line, _ := proc.Head(p.Host, "cmdline")
		words := append([]string{strings.TrimSuffix(program, " (deleted)")}, strings.Split(string(line), "\x00")...)
		u.Commands = append(u.Commands, Command{Words: words, Dir: dir, observed: true})
	}
	for _, name := range inv.Accounts.Users {
		u.Users = append(u.Users, name)
	}
	for _, name := range inv.Accounts.Groups {
		u.Groups = append(u.Groups, name)
	}
	u.Owners = slices.AppendSeq(u.Owners, maps.Values(inv.Access.Owners.Users))
	u.Groups = slices.AppendSeq(u.Groups, maps.Values(inv.Access.Owners.Groups))
	for _, file := range inv.Files {
		if file.Append {
			written = append(written, file.Path)
		} else {
			u.Files = append(u.Files, file.Path)
		}
	}
	u.Files = append(u.Files, inv.Nameless...)
	return written
}

// addUnits adds what the units name, and the services that they require.
func (u *Uses) addUnits(ctx context.Context) error {
	for i := 0; i < len(u.Units) && supervisor.Booted(); i++ {
		n, err := supervisor.StartNeedsOf(ctx, u.Units[i])
		if err != nil {
			return err
		}
		for _, words := range n.Commands {
			u.Commands = append(u.Commands, Command{Words: words, Dir: n.Dir})
		}
		u.Files, u.Users, u.Groups = append(u.Files, n.Files...), append(u.Users, n.Users...), append(u.Groups, n.Groups...)
		u.Units = appendNew(u.Units, n.Requires...)
	}
	return nil
}

// appendNew appends the values that the list does not have yet.
func appendNew[T comparable](list []T, values ...T) []T {
	for _, v := range values {
		if !slices.Contains(list, v) {
			list = append(list, v)
		}
	}
	return list
}
