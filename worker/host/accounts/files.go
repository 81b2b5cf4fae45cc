package accounts

import (
	"cmp"
	"errors"
	"io/fs"
	"os"
	"slices"
	"strconv"
	"strings"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
)

// The files in /etc, in the order in which they are written: no reader finds a user whose group or password is lacking.
const (
	groupFile = iota
	gshadowFile
	shadowFile
	subuidFile
	subgidFile
	passwdFile
	fileCount
)

var fileNames = [fileCount]string{"group", "gshadow", "shadow", "subuid", "subgid", "passwd"}

// The numbers of fields in the lines.
const (
	passwdFields = 7
	shadowFields = 9
	groupFields  = 4
	subIDFields  = 3
)

// files is a host's files of accounts. It keeps the lines that it does not understand, and the order of all.
type files struct {
	root string
	all  [fileCount]file
}

type file struct {
	text     string // as it was read
	exists   bool
	modified int64
	lines    [][]string       // the fields of each line; nil if it is removed
	byName   map[string][]int // indexes of lines
}

// Stamp identifies a version of a host's files of accounts.
type Stamp [fileCount]struct {
	inode         uint64
	size, changed int64
}

func stampOf(root string) (s Stamp) {
	for i, name := range fileNames {
		var st unix.Stat_t
		if unix.Stat(root+"/etc/"+name, &st) == nil {
			s[i].inode, s[i].size, s[i].changed = st.Ino, st.Size, st.Ctim.Nano()
		}
	}
	return s
}

func readFiles(root string) (*files, error) {
	f := &files{root: root}
	for i, name := range fileNames {
		path := root + "/etc/" + name
		text, err := os.ReadFile(path)
		if errors.Is(err, fs.ErrNotExist) {
			f.all[i] = parseFile("")
			continue
		}
		info, failed := os.Stat(path)
		if err = cmp.Or(err, failed); err != nil {
			return nil, errs.WrapAs(errs.Failed, err, "read the host's accounts")
		}
		f.all[i] = parseFile(string(text))
		f.all[i].exists, f.all[i].modified = true, info.ModTime().UnixNano()
	}
	return f, nil
}

func parseFile(text string) file {
	f := file{text: text, byName: map[string][]int{}}
	for line := range strings.Lines(text) {
		f.add(strings.Split(strings.TrimSuffix(line, "\n"), ":")...)
	}
	return f
}

func (f *file) add(fields ...string) {
	f.byName[fields[0]] = append(f.byName[fields[0]], len(f.lines))
	f.lines = append(f.lines, fields)
}

// get returns the first line of a name, or nil unless that has so many fields.
func (f *file) get(name string, fields int) []string {
	if at := f.byName[name]; len(at) > 0 && len(f.lines[at[0]]) == fields {
		return f.lines[at[0]]
	}
	return nil
}

func (f *file) set(fields ...string) {
	if at := f.byName[fields[0]]; len(at) > 0 {
		f.lines[at[0]] = fields
	} else {
		f.add(fields...)
	}
}

func (f *file) remove(name string) {
	for _, i := range f.byName[name] {
		f.lines[i] = nil
	}
	delete(f.byName, name)
}

func (f *file) format() string {
	var text strings.Builder
	for _, fields := range f.lines {
		if fields != nil {
			text.WriteString(strings.Join(fields, ":") + "\n")
		}
	}
	if text.String() == f.text+"\n" { // only its last newline was lacking
		return f.text
	}
	return text.String()
}

// Number is the name and the ID of a user or a group.
type Number struct {
	Name string
	ID   int
}

// numbers lists the entries of passwd or group, in their order.
func (f *file) numbers(fields int) (all []Number) {
	for i, line := range f.lines {
		if len(line) != fields || f.byName[line[0]][0] != i || !validName().MatchString(line[0]) {
			continue
		}
		if id, err := strconv.Atoi(line[2]); err == nil {
			all = append(all, Number{line[0], id})
		}
	}
	return all
}

func (f *files) userNumbers() []Number  { return f.all[passwdFile].numbers(passwdFields) }
func (f *files) groupNumbers() []Number { return f.all[groupFile].numbers(groupFields) }

// words splits a field that is a list.
func words(field string) []string {
	return union(strings.FieldsFunc(field, func(r rune) bool { return r == ',' || r == ' ' }))
}

// parse returns the accounts that are not the host's identity, by their names. They have no marks and no versions.
func (f *files) parse() (users map[string]User, groups map[string]Group) {
	users, groups = map[string]User{}, map[string]Group{}
	groupNames, memberships := map[string]string{}, map[string][]string{}
	for _, n := range slices.Backward(f.groupNumbers()) {
		groupNames[strconv.Itoa(n.ID)] = n.Name
		for _, member := range words(f.all[groupFile].get(n.Name, groupFields)[3]) {
			memberships[member] = append(memberships[member], n.Name)
		}
	}
	for _, n := range f.userNumbers() {
		line := f.all[passwdFile].get(n.Name, passwdFields)
		u := User{Name: n.Name, ID: n.ID, Password: Password{Hash: line[1]}}
		u.Profile = Profile{
			Gecos: line[4], Home: line[5], Shell: line[6], Group: cmp.Or(groupNames[line[3]], line[3]), Groups: union(memberships[n.Name]),
			SubUIDs: f.all[subuidFile].ranges(n.Name), SubGIDs: f.all[subgidFile].ranges(n.Name),
		}
		if shadow := f.all[shadowFile].get(n.Name, shadowFields); shadow != nil && line[1] == "x" {
			u.Password = Password{Hash: shadow[1], Aging: strings.Join(shadow[2:], ":")}
		}
		if u.isValid() {
			users[n.Name] = u
		}
	}
	for _, n := range f.groupNumbers() {
		g := Group{Name: n.Name, ID: n.ID}
		for _, member := range words(f.all[groupFile].get(n.Name, groupFields)[3]) {
			if _, isLocal := users[member]; !isLocal {
				g.Access.Others = append(g.Access.Others, member)
			}
		}
		if shadow := f.all[gshadowFile].get(n.Name, groupFields); shadow != nil {
			g.Access.Admins = words(shadow[2])
			if strings.Trim(shadow[1], "!*x") != "" {
				g.Access.Hash = shadow[1]
			}
		}
		if g.isValid() {
			groups[n.Name] = g
		}
	}
	return users, groups
}

func (f *file) ranges(name string) (all []Range) {
	for _, i := range f.byName[name] {
		if r, is := parseRange(f.lines[i]); is {
			all = append(all, r)
		}
	}
	return all
}

func parseRange(line []string) (r Range, is bool) {
	if len(line) != subIDFields {
		return r, false
	}
	first, err := strconv.ParseInt(line[1], 10, 64)
	count, failed := strconv.ParseInt(line[2], 10, 64)
	return Range{first, count}, err == nil && failed == nil
}

// isRangeTaken reports whether another user has a part of a range.
func (f *file) isRangeTaken(r Range, user string) bool {
	return slices.ContainsFunc(f.lines, func(line []string) bool {
		other, is := parseRange(line)
		return is && line[0] != user && other.overlaps(r)
	})
}

// freeRanges returns ranges of the same sizes that nobody has. They lie far above those that useradd gives next, which
// further accounts may bring.
func (f *file) freeRanges(like []Range) (all []Range) {
	next := int64(1 << 28)
	for _, line := range f.lines {
		if other, is := parseRange(line); is && other.First < 1<<30 {
			next = max(next, other.First+other.Count)
		}
	}
	for _, r := range like {
		all, next = append(all, Range{next, r.Count}), next+r.Count
	}
	return all
}

// putUser changes the lines that differ between two versions of a user. was is zero for a new one. The groups must exist.
func (f *files) putUser(was, u User) {
	p := u.Profile
	gid := p.Group
	if line := f.all[groupFile].get(p.Group, groupFields); line != nil {
		gid = line[2]
	}
	hash := "x"
	if line := f.all[passwdFile].get(u.Name, passwdFields); line != nil && was.Password.equal(u.Password) {
		hash = line[1]
	} else {
		aging := cmp.Or(u.Password.Aging, "::::::")
		f.all[shadowFile].set(append([]string{u.Name, u.Password.Hash}, strings.Split(aging, ":")...)...)
	}
	f.all[passwdFile].set(u.Name, hash, strconv.Itoa(u.ID), gid, p.Gecos, p.Home, p.Shell)
	if was.Name == "" { // lines may be left of an earlier user with that name
		f.removeFromGroups(u.Name)
		f.all[subuidFile].remove(u.Name)
		f.all[subgidFile].remove(u.Name)
	}
	for _, group := range without(p.Groups, was.Profile.Groups) {
		f.changeMembers(group, []string{u.Name}, nil)
	}
	for _, group := range without(was.Profile.Groups, p.Groups) {
		f.changeMembers(group, nil, []string{u.Name})
	}
	f.all[subuidFile].putRanges(u.Name, was.Profile.SubUIDs, p.SubUIDs)
	f.all[subgidFile].putRanges(u.Name, was.Profile.SubGIDs, p.SubGIDs)
}

func (f *file) putRanges(name string, was, ranges []Range) {
	if slices.Equal(was, ranges) {
		return
	}
	f.remove(name)
	for _, r := range ranges {
		f.add(name, strconv.FormatInt(r.First, 10), strconv.FormatInt(r.Count, 10))
	}
}

func (f *files) removeUser(name string) {
	f.removeFromGroups(name)
	for _, i := range []int{passwdFile, shadowFile, subuidFile, subgidFile} {
		f.all[i].remove(name)
	}
}

func (f *files) removeFromGroups(user string) {
	for _, line := range f.all[groupFile].lines {
		if len(line) == groupFields && strings.Contains(line[3], user) {
			f.changeMembers(line[0], nil, []string{user})
		}
	}
}

func (f *files) changeMembers(group string, add, remove []string) {
	for _, i := range []int{groupFile, gshadowFile} {
		if line := f.all[i].get(group, groupFields); line != nil {
			members := without(strings.Split(line[3], ","), append([]string{""}, remove...))
			line[3] = strings.Join(append(members, without(add, members)...), ",")
		}
	}
}

// putGroup is putUser for a group.
func (f *files) putGroup(was, g Group) {
	if f.all[groupFile].get(g.Name, groupFields) == nil {
		f.all[groupFile].set(g.Name, "x", strconv.Itoa(g.ID), "")
	}
	if f.all[gshadowFile].exists {
		members := f.all[groupFile].get(g.Name, groupFields)[3]
		f.all[gshadowFile].set(g.Name, cmp.Or(g.Access.Hash, noPassword), strings.Join(g.Access.Admins, ","), members)
	}
	f.changeMembers(g.Name, g.Access.Others, without(was.Access.Others, g.Access.Others))
}

func (f *files) removeGroup(name string) {
	f.all[groupFile].remove(name)
	f.all[gshadowFile].remove(name)
}

// renumber replaces the IDs in one field of the lines that have so many fields.
func (f *file) renumber(fields, field int, ids map[int]int) {
	for _, line := range f.lines {
		if len(line) != fields {
			continue
		}
		if id, err := strconv.Atoi(line[field]); err == nil && ids[id] != 0 {
			line[field] = strconv.Itoa(ids[id])
		}
	}
}

// isPrimary reports whether a group is some user's primary one.
func (f *files) isPrimary(gid int) bool {
	id := strconv.Itoa(gid)
	return slices.ContainsFunc(f.all[passwdFile].lines, func(line []string) bool { return len(line) == passwdFields && line[3] == id })
}
