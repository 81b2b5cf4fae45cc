package doctor

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"drover/internal/linux/proc"
	workerapi "drover/worker/api"
	"drover/worker/doctor/check"
	"drover/worker/files/volumes"
	hostaccounts "drover/worker/host/accounts"
)

// account is a line of /etc/passwd or /etc/group.
type account struct {
	name string
	id   int
}

// accountLines holds the lines of /etc/passwd or /etc/group. If several match, the first counts.
type accountLines []account

// hostAccounts are the users and groups in a host's own files. Those of a directory service are the same on all hosts.
type hostAccounts struct{ users, groups accountLines }

func readAccounts() hostAccounts {
	users, _ := os.ReadFile("/etc/passwd") // a host without the files has no names
	groups, _ := os.ReadFile("/etc/group")
	return hostAccounts{parseAccounts(string(users)), parseAccounts(string(groups))}
}

func parseAccounts(text string) (all accountLines) {
	for line := range strings.Lines(text) {
		if f := strings.Split(line, ":"); len(f) > 2 && !strings.HasPrefix(line, "#") {
			if id, err := strconv.Atoi(f[2]); err == nil {
				all = append(all, account{f[0], id})
			}
		}
	}
	return all
}

// ExpectAccounts has the checks go by the accounts that this host will have when those of the source have come along.
func (dst *processesTarget) ExpectAccounts(users, groups []hostaccounts.Number) {
	dst.accounts = hostAccounts{}
	for _, u := range users {
		dst.accounts.users = append(dst.accounts.users, account{u.Name, u.ID})
	}
	for _, g := range groups {
		dst.accounts.groups = append(dst.accounts.groups, account{g.Name, g.ID})
	}
}

// names returns the names of those ids that have one.
func (all accountLines) names(ids map[string]bool) map[int]string {
	names := map[int]string{}
	for _, a := range slices.Backward(all) {
		if ids[strconv.Itoa(a.id)] {
			names[a.id] = a.name
		}
	}
	return names
}

// recordAccounts records the names of the tree's users and groups. It skips a tree with its own root, which has its own
// names.
func recordAccounts(tree *check.Tree) {
	if tree.Spec.Rootfs != "" {
		return
	}
	uids, gids := map[string]bool{}, map[string]bool{}
	for _, p := range tree.Inv.Processes {
		status := proc.Status(p.Host)
		for key, ids := range map[string]map[string]bool{"Uid": uids, "Gid": gids, "Groups": gids} {
			for _, id := range status.Words(key) {
				ids[id] = true
			}
		}
	}
	here := readAccounts()
	tree.Inv.Accounts = workerapi.Accounts{Users: here.users.names(uids), Groups: here.groups.names(gids)}
}

// CheckAccounts compares the tree's users and groups by name with this host's. Processes and files keep their numbers. So
// it refuses a number that is another account's here, who would get the service's files. It also refuses an account that
// the next start would look up by its name, and not find or find with a number that does not own the files.
func (dst *processesTarget) CheckAccounts(f *check.Findings, inv workerapi.Inventory, hasUnit bool) {
	byName := hasUnit || strings.Trim(inv.Spec.User, "0123456789:") != ""
	users, groups := dst.accounts.users, dst.accounts.groups
	for _, d := range slices.Concat(users.differences("user", inv.Host, inv.Accounts.Users), groups.differences("group", inv.Host, inv.Accounts.Groups)) {
		switch {
		case d.taken:
			f.Refuse("users", f.PrepareOr(inv, d.fix), "%s, who would get the service's files", d.detail)
			f.Unprepared(inv)
		case byName && d.renumbered && len(inv.Spec.Volumes) > 0:
			f.Refuse("users", f.PrepareOr(inv, d.fix), "%s: after its next start here %s would not own its files", d.detail, cmp.Or(inv.Unit, inv.Workload))
			f.Unprepared(inv)
		case byName && !d.renumbered:
			f.Refuse("users", f.PrepareOr(inv, d.fix), "%s: its next start here may need that name", d.detail)
			f.Unprepared(inv)
			f.List[len(f.List)-1].InPoints = true // a recovery needs only the number
		default:
			f.Warn("users", f.PrepareOr(inv, d.fix), "%s: the service and its files keep the number", d.detail)
			f.Unprepared(inv)
		}
	}
	dst.checkOtherOwners(f, inv, byName)
}

// checkOtherOwners refuses the further numbers that are another account's here: those of the volumes' files, and those of
// processes whose user has no name on the source. byName also refuses an owner who has another number here.
func (dst *processesTarget) checkOtherOwners(f *check.Findings, inv workerapi.Inventory, byName bool) {
	if inv.Spec.Traits().OwnRoot {
		return
	}
	others := func(all, checked map[int]string) map[int]string {
		all = maps.Clone(all)
		maps.DeleteFunc(all, func(id int, _ string) bool { return checked[id] != "" })
		return all
	}
	for _, d := range slices.Concat(
		dst.accounts.users.differences("user", inv.Host, others(inv.Access.Owners.Users, inv.Accounts.Users)),
		dst.accounts.groups.differences("group", inv.Host, others(inv.Access.Owners.Groups, inv.Accounts.Groups)),
	) {
		switch {
		case d.taken:
			f.Refuse("users", f.PrepareOr(inv, d.fix), "%s, who would get its files in the volumes", d.detail)
			f.Unprepared(inv)
		case d.renumbered && byName:
			f.Refuse("users", f.PrepareOr(inv, d.fix), "%s, and so would not own its files in the volumes", d.detail)
			f.Unprepared(inv)
		}
	}
	for _, a := range dst.accounts.users {
		runsAs := slices.ContainsFunc(inv.Processes, func(p workerapi.Process) bool { return p.UID == a.id })
		if runsAs && !isCommon(a.id) && inv.Accounts.Users[a.id] == "" {
			f.Refuse("users", fmt.Sprintf("if that is meant, run `useradd -r -u %d %s` on %s; else give %[2]s another number here", a.id, a.name, inv.Host),
				"the service runs as user %d, who has no name on %s, and is %s here, who would get its files", a.id, inv.Host, a.name)
		}
	}
}

// isCommon reports whether a number means the same on all hosts, whatever its name.
func isCommon(id int) bool { return id == 0 || id == volumes.Nobody }

// MissingUsers returns the names of the tree's users that this host does not have.
func (dst *processesTarget) MissingUsers(inv workerapi.Inventory) []string {
	return slices.DeleteFunc(slices.Sorted(maps.Values(inv.Accounts.Users)), func(name string) bool {
		return slices.ContainsFunc(dst.accounts.users, func(a account) bool { return a.name == name })
	})
}

// difference says how a user or a group differs between two hosts.
type difference struct {
	detail, fix string
	renumbered  bool // both hosts have the name
	taken       bool // another account has the number here
}

// differences compares the names that a source has with these accounts. kind is "user" or "group".
func (all accountLines) differences(kind, source string, names map[int]string) (found []difference) {
	for _, id := range slices.Sorted(maps.Keys(names)) {
		name := names[id]
		named := slices.IndexFunc(all, func(a account) bool { return a.name == name })
		if named >= 0 && all[named].id == id || isCommon(id) {
			continue
		}
		d := difference{
			detail: fmt.Sprintf("%s %s is %d on %s and unknown here", kind, name, id, source),
			fix:    fmt.Sprintf("`%sadd -r -%c %d %s`", kind, kind[0], id, name),
		}
		if d.renumbered = named >= 0; d.renumbered {
			d.detail = fmt.Sprintf("%s %s is %d on %s and %d here", kind, name, id, source, all[named].id)
			d.fix = fmt.Sprintf("`%smod -%c %d %s`, and chown what %d owns here, except the files of containers", kind, kind[0], id, name, all[named].id)
		}
		if i := slices.IndexFunc(all, func(a account) bool { return a.id == id }); i >= 0 {
			d.taken = true
			d.detail += fmt.Sprintf(", where %d is %s", id, all[i].name)
			d.fix = fmt.Sprintf("give %s another number, then %s", all[i].name, d.fix)
		}
		found = append(found, d)
	}
	return found
}

func (dst *processesTarget) inspectUsers(inv workerapi.Inventory) {
	b, err := os.ReadFile(filepath.Join(cmp.Or(inv.Spec.Rootfs, "/"), "etc/passwd"))
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	for _, a := range parseAccounts(string(b)) {
		dst.Users[a.id] = true
	}
}

// CheckUsers notes the tree's uids that have no name on either host. They do not prevent a move.
func (dst *processesTarget) CheckUsers(f *check.Findings, inv workerapi.Inventory) {
	var unknown []string
	for _, proc := range inv.Processes {
		if uid := strconv.Itoa(proc.UID); !dst.Users[proc.UID] && inv.Accounts.Users[proc.UID] == "" && !slices.Contains(unknown, uid) {
			unknown = append(unknown, uid)
		}
	}
	if len(unknown) > 0 {
		f.OK("users", "no user here has uid %s; the service runs with it all the same", check.Some(unknown))
	}
}
