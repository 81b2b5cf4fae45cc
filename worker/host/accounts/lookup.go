package accounts

import (
	"bytes"
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/moby/sys/user"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// This file resolves the names of users and groups in the root file system where a workload starts.

const (
	// maxFile bounds what is read of /etc/passwd and /etc/group, in bytes.
	maxFile = 4 << 20
	// lookupTime bounds one question to the host's name service.
	lookupTime = 10 * time.Second
)

// TreeAccount is who a command runs as.
type TreeAccount struct {
	UID, GID int
	Groups   []int    // supplementary
	Env      []string // HOME, USER and LOGNAME, if the user was given by name
}

// IDs returns the account as uid:gid.
func (a TreeAccount) IDs() string { return fmt.Sprint(a.UID, ":", a.GID) }

// IsNamed reports whether USER[:GROUP] has a name in it.
func IsNamed(who string) bool {
	return slices.ContainsFunc(strings.SplitN(who, ":", 2), func(part string) bool {
		_, isNumber := number(part)
		return part != "" && !isNumber
	})
}

func number(text string) (int, bool) {
	n, err := strconv.Atoi(text)
	return n, err == nil
}

// ResolveUser looks USER[:GROUP] up in the root file system at root. For "/" it also asks the host's name service. A user
// given by name gets that user's groups, unless a group is given.
func ResolveUser(ctx context.Context, root, who string) (a TreeAccount, err error) {
	db := database{root}
	name, group, grouped := strings.Cut(who, ":")
	if name == "" || grouped && group == "" {
		return a, errs.New(errs.Invalid, "user %.100q is not of the form USER[:GROUP]", who)
	}
	var isNumber bool
	if a.UID, isNumber = number(name); !isNumber {
		u, err := find(ctx, db, "passwd", name, user.ParsePasswd, func(u user.User) bool { return u.Name == name })
		if err != nil {
			return a, err
		}
		a = TreeAccount{UID: u.Uid, GID: u.Gid, Env: []string{"HOME=" + cmp.Or(u.Home, "/"), "USER=" + name, "LOGNAME=" + name}}
	}
	if !grouped {
		a.Groups, err = db.groupsOf(ctx, name, a.GID)
		return a, err
	}
	if a.GID, isNumber = number(group); !isNumber {
		g, err := find(ctx, db, "group", group, user.ParseGroup, func(g user.Group) bool { return g.Name == group })
		a.GID = g.Gid
		return a, err
	}
	return a, nil
}

// database is the accounts of a root file system.
type database struct{ root string }

// find returns the entry with a name from the table passwd or group.
func find[T any](ctx context.Context, db database, table, name string, parse func(io.Reader) ([]T, error), is func(T) bool) (found T, err error) {
	all, _ := parse(db.file(table)) // what cannot be parsed has no accounts
	if !slices.ContainsFunc(all, is) {
		answer, err := db.ask(ctx, table, name)
		if err != nil {
			return found, err
		}
		all, _ = parse(strings.NewReader(answer))
	}
	if i := slices.IndexFunc(all, is); i >= 0 {
		return all[i], nil
	}
	kind, where := strings.Replace(table, "passwd", "user", 1), "on this host"
	if db.root != "/" {
		where = "in /etc/" + table + " of its root"
	}
	return found, errs.New(errs.NotFound, "there is no %s %.100q %s", kind, name, where).
		WithNext("create it there, or give numbers: --user UID:GID")
}

// groupsOf returns a user's primary group and those that list the user.
func (db database) groupsOf(ctx context.Context, name string, primary int) ([]int, error) {
	gids := []int{primary}
	listing, _ := user.ParseGroupFilter(db.file("group"), func(g user.Group) bool { return slices.Contains(g.List, name) })
	for _, g := range listing {
		gids = append(gids, g.Gid)
	}
	answer, err := db.ask(ctx, "initgroups", name)
	for word := range strings.FieldsSeq(answer) {
		if gid, isNumber := number(word); isNumber {
			gids = append(gids, gid)
		}
	}
	return slices.Compact(slices.Sorted(slices.Values(gids))), err
}

// file returns /etc/passwd or /etc/group without the lines whose IDs are not numbers. The parser would read such an ID
// as 0, which is root's.
func (db database) file(table string) io.Reader {
	text, _ := io.ReadAll(OpenAccountFile(db.root, "etc/"+table)) // it is in memory
	var valid bytes.Buffer
	for line := range strings.Lines(string(text)) {
		fields := append(strings.Split(strings.TrimSpace(line), ":"), "", "", "")
		_, hasID := number(fields[2])
		if _, hasGroup := number(fields[3]); hasID && (hasGroup || table == "group") {
			valid.WriteString(line)
		}
	}
	return &valid
}

// ask runs getent to query the host's name service, such as SSSD, whose modules a static program cannot load. It
// returns "" if the name is unknown, or if db is not the host's root.
func (db database) ask(ctx context.Context, table, name string) (string, error) {
	if db.root != "/" {
		return "", nil
	}
	ctx, cancel := context.WithTimeout(ctx, lookupTime)
	defer cancel()
	answer, _ := exec.CommandContext(ctx, "getent", "--", table, name).Output() // it fails for an unknown name
	if ctx.Err() != nil {
		return "", errs.New(errs.Failed, "the host's name service does not answer for %.100q", name).WithNext("give numbers: --user UID:GID")
	}
	return string(answer), nil
}

// OpenAccountFile returns the content of a file below root. Symbolic links are resolved inside root. A file that cannot be read
// counts as empty.
func OpenAccountFile(root, name string) io.Reader {
	dir, err := unix.Open(root, unix.O_PATH|unix.O_DIRECTORY|unix.O_CLOEXEC, 0)
	if err != nil {
		return bytes.NewReader(nil)
	}
	defer unix.Close(dir)
	fd, err := unix.Openat2(dir, name, &unix.OpenHow{
		Flags: unix.O_RDONLY | unix.O_NONBLOCK | unix.O_CLOEXEC, Resolve: unix.RESOLVE_IN_ROOT | unix.RESOLVE_NO_MAGICLINKS,
	})
	if err != nil {
		return bytes.NewReader(nil)
	}
	f := os.NewFile(uintptr(fd), name)
	defer f.Close()
	b, _ := io.ReadAll(io.LimitReader(f, maxFile))
	return bytes.NewReader(b)
}
