package processes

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
	"drover/worker/internal/doctor/base"
)

// account is a line of /etc/passwd or /etc/group.
type account struct {
	name string
	id   int
}

// accounts holds the lines of /etc/passwd or /etc/group. If several match, the first counts.
type accounts []account

// hostAccounts are the users and groups in a host's own files. Those of a directory service are the same on all hosts.
type hostAccounts struct{ users, groups accounts }

func readAccounts() hostAccounts {
	users, _ := os.ReadFile("/etc/passwd") // a host without the files has no names
	groups, _ := os.ReadFile("/etc/group")
	return hostAccounts{parseAccounts(string(users)), parseAccounts(string(groups))}
}

func parseAccounts(text string) (all accounts) {
	for line := range strings.Lines(text) {
		if f := strings.Split(line, ":"); len(f) > 2 && !strings.HasPrefix(line, "#") {
			if id, err := strconv.Atoi(f[2]); err == nil {
				all = append(all, account{f[0], id})
			}
		}
	}
	return all
}

// names returns the names of those ids that have one.
func (all accounts) names(ids map[string]bool) map[int]string {
	names := map[int]string{}
	for _, a := range slices.Backward(all) {
		if ids[strconv.Itoa(a.id)] {
			names[a.id] = a.name
		}
	}
	return names
}

// RecordAccounts records the names of the tree's users and groups. It skips a tree with its own root, which has its own
// names.
func RecordAccounts(tree *base.Tree) {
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

// CheckAccounts compares the tree's users and groups by name with this host's. Processes and files keep their numbers.
// It refuses a service whose user differs: systemd would start it next under a number that does not own its files.
func (dst *Target) CheckAccounts(f *base.Findings, inv workerapi.Inventory, hasUnit bool) {
	for _, d := range dst.accounts.users.differences("user", inv.Host, inv.Accounts.Users) {
		if hasUnit && len(inv.Spec.Volumes) > 0 && d.renumbered {
			f.Refuse("users", d.fix, "%s: after its next start here %s would not own its files", d.detail, inv.Unit)
		} else {
			f.Warn("users", d.advice(f, inv), "%s: the service and its files keep the number", d.detail)
		}
	}
	for _, d := range dst.accounts.groups.differences("group", inv.Host, inv.Accounts.Groups) {
		f.Warn("users", d.advice(f, inv), "%s: the service and its files keep the number", d.detail)
	}
}

// MissingUsers returns the names of the tree's users that this host does not have.
func (dst *Target) MissingUsers(inv workerapi.Inventory) []string {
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

func (d difference) advice(f *base.Findings, inv workerapi.Inventory) string {
	if d.renumbered || d.taken {
		return d.fix
	}
	return f.PrepareOr(inv, d.fix)
}

// differences compares the names that a source has with these accounts. kind is "user" or "group".
func (all accounts) differences(kind, source string, names map[int]string) (found []difference) {
	for _, id := range slices.Sorted(maps.Keys(names)) {
		name := names[id]
		named := slices.IndexFunc(all, func(a account) bool { return a.name == name })
		if named >= 0 && all[named].id == id {
			continue
		}
		d := difference{
			detail: fmt.Sprintf("%s %s is %d on %s and unknown here", kind, name, id, source),
			fix:    fmt.Sprintf("`%sadd -r -%c %d %s`", kind, kind[0], id, name),
		}
		if d.renumbered = named >= 0; d.renumbered {
			d.detail = fmt.Sprintf("%s %s is %d on %s and %d here", kind, name, id, source, all[named].id)
			d.fix = fmt.Sprintf("`%smod -%c %d %s`, and chown what %d owns here", kind, kind[0], id, name, all[named].id)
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

func (dst *Target) inspectUsers(inv workerapi.Inventory) {
	b, err := os.ReadFile(filepath.Join(cmp.Or(inv.Spec.Rootfs, "/"), "etc/passwd"))
	if errors.Is(err, fs.ErrNotExist) {
		return
	}
	for _, a := range parseAccounts(string(b)) {
		dst.Users[a.id] = true
	}
}

// CheckUsers notes the tree's uids that have no name on either host. They do not prevent a move.
func (dst *Target) CheckUsers(f *base.Findings, inv workerapi.Inventory) {
	var unknown []string
	for _, proc := range inv.Processes {
		if uid := strconv.Itoa(proc.UID); !dst.Users[proc.UID] && inv.Accounts.Users[proc.UID] == "" && !slices.Contains(unknown, uid) {
			unknown = append(unknown, uid)
		}
	}
	if len(unknown) > 0 {
		f.OK("users", "no user here has uid %s; the service runs with it all the same", base.Some(unknown))
	}
}
