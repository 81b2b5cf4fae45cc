package prepare

import (
	"fmt"
	"os"
	"slices"
	"strings"

	"drover/internal/linux/osfile"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	containers "drover/worker/internal/container/managers"
	"drover/worker/internal/host/mounts"
)

// A container's user keeps its number whatever /etc/passwd says, and `useradd -r` begins at 999, which the usual database
// images use too. A number alone therefore does not say whose a file is. Nor do the containers' mounts, because
// `compose down` leaves data without a container. So on a host with containers, the commands change only the files that
// are evidently the account's, and list the others.

// renumbering writes the commands that give an account and its files another number.
type renumbering struct {
	root       string // prefix of every path; "" except in tests
	containers containers.Data
}

var (
	// allFiles are the file systems on which an account usually has files.
	allFiles = []string{"/", "/var", "/home"}
	// systemFiles belong to the host's accounts, unless a container mounts them.
	systemFiles = []string{"/etc", "/run", "/usr", "/var/cache", "/var/log", "/var/mail", "/var/spool"}
)

// advice returns the text that introduces the commands.
func (r renumbering) advice(commands []string) string {
	text := "stop what runs with those numbers"
	if len(r.containers.Stores) > 0 {
		text = "the commands leave containers' files alone, and end by listing what still has the old number: chown only what no container uses; " + text
	}
	return text + ", and run: " + strings.Join(commands, " && ")
}

// commands returns the commands for one account. They read its present number, which the advice for another account may
// have changed. A new owner clears a file's set-ID bits, so they put those back.
func (r renumbering) commands(kind workerapi.MissingKind, a workerapi.Account, id int) string {
	table, change := "passwd", "chown"
	modify := fmt.Sprintf("usermod -u %d %s", id, a.Name)
	if kind == workerapi.MissingGroup {
		table, change = "group", "chgrp"
		modify = fmt.Sprintf("groupmod -g %d %s", id, a.Name)
	} else if len(r.containers.Stores) > 0 && a.Home != "" { // usermod would change all files in the home by itself
		modify = fmt.Sprintf("usermod -u %d -d /nonexistent %s && usermod -d %s %[2]s", id, a.Name, workload.ShellWord(a.Home))
	}
	files := r.changeFiles(a, fmt.Sprintf("-%cid $old", kind[0]), fmt.Sprintf("%s -h %d", change, id))
	return fmt.Sprintf("old=$(getent %s %s | cut -d: -f3) && %s && %s", table, a.Name, modify, files)
}

// changeFiles returns the commands that run change on an account's files, which find(1) selects by hasOld.
func (r renumbering) changeFiles(a workerapi.Account, hasOld, change string) string {
	action := hasOld + " -exec " + change + ` {} \; \( -perm -4000 -exec chmod u+s {} \; , -perm -2000 -exec chmod g+s {} \; \)`
	stores := r.containers.Stores
	if len(stores) == 0 {
		return find(r.existing(allFiles...), nil, action)
	}
	system := r.existing(systemFiles...)
	own := r.existing("/var/lib/"+a.Name, "/home/"+a.Name, a.Home)
	own = slices.DeleteFunc(own, func(dir string) bool { return strings.Count(strings.TrimPrefix(dir, r.root), "/") < 2 }) // a home such as /
	dirs, skipped := slices.Concat(system, own), slices.Clone(stores)
	for _, bind := range r.containers.Binds {
		bind = osfile.Follow(bind)
		showsHost := slices.ContainsFunc(system, func(dir string) bool { return mounts.Below(bind, dir) }) // as for a monitoring agent
		if !showsHost && slices.ContainsFunc(dirs, func(dir string) bool { return mounts.Below(dir, bind) }) {
			skipped = append(skipped, bind)
		}
	}
	return find(dirs, skipped, action) + " && " + find(r.existing(allFiles...), stores, hasOld+" -print -prune")
}

// existing returns the real paths of those directories that exist, each once.
func (r renumbering) existing(dirs ...string) (all []string) {
	for _, dir := range dirs {
		real := osfile.Follow(r.root + dir)
		if info, err := os.Stat(real); dir != "" && err == nil && info.IsDir() && !slices.Contains(all, real) {
			all = append(all, real)
		}
	}
	return all
}

// find returns a command that applies an expression of find(1) to the files in dirs, except those in skipped.
func find(dirs, skipped []string, expression string) string {
	words := []string{"find"}
	for _, dir := range dirs {
		words = append(words, workload.ShellWord(dir))
	}
	words = append(words, "-xdev", "-ignore_readdir_race")
	literal := strings.NewReplacer(`\`, `\\`, "*", `\*`, "?", `\?`, "[", `\[`)
	for _, dir := range skipped {
		words = append(words, "-path", workload.ShellWord(literal.Replace(osfile.Follow(dir))), "-prune", "-o")
	}
	return strings.Join(append(words, expression), " ")
}
