// Package configuration finds the files in /etc that configure a program, and compares those of two hosts. It tells
// what somebody has changed from what another version of the package has, by dpkg's records. It changes nothing.
package configuration

import (
	"context"
	"crypto/md5" //nolint:gosec // dpkg's records have these sums
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"unicode"

	"golang.org/x/sys/unix"

	workerapi "drover/worker/api"
	"drover/worker/internal/files/volumes"
	"drover/worker/internal/host/mounts"
)

// Limits of what is read on each host.
const (
	mostFiles = 2000
	mostBytes = 1 << 20 // of a file; a larger one is compared by its size
)

// Host reads one host's files.
type Host struct {
	Root string // prefix of every path; "" except in tests
	// Moves reports whether a path is in one of the workload's volumes.
	Moves func(path string) bool
}

// Program says what a workload runs.
type Program struct {
	Names []string // of its unit and its programs
	Args  []string // paths on its command lines
	Unit  []string // the files of its unit
}

// divided are directories with a part for each instance, which its command line names.
var divided = []string{"/etc/postgresql", "/etc/php"}

// Find returns a program's configuration.
func (h Host) Find(ctx context.Context, p Program) (c workerapi.Configuration, err error) {
	pkg := h.ownerOf(p.Unit)
	c.Own = h.own(append(slices.Clone(p.Names), pkg), p.Args)
	if pkg != "" {
		c.Packaged = true
		for file, of := range h.conffiles() {
			if of.pkg == pkg && !within(c.Own, file) && !mounts.Below("/etc/init.d", file) {
				c.Others = append(c.Others, file)
			}
		}
		slices.Sort(c.Others)
	}
	c.Own, c.Others = slices.DeleteFunc(c.Own, h.ignores), slices.DeleteFunc(c.Others, h.ignores)
	return h.Read(ctx, c)
}

// own returns what in /etc has one of the names, and the paths among args that are elsewhere.
func (h Host) own(names, args []string) (own []string) {
	entries, _ := os.ReadDir(h.Root + "/etc") // a host without it has no configuration
	for _, e := range entries {
		name, isFile := strings.CutSuffix(e.Name(), ".conf")
		if (isFile || e.IsDir()) && slices.ContainsFunc(names, func(n string) bool { return beginsWithWord(n, name) }) {
			own = append(own, "/etc/"+e.Name())
		}
	}
	for _, arg := range args {
		if i := slices.IndexFunc(own, func(dir string) bool { return mounts.Below(dir, arg) }); i < 0 {
			own = append(own, arg)
		} else if slices.Contains(divided, own[i]) && strings.Count(arg, "/") > 3 {
			own[i] = path.Dir(arg)
		}
	}
	return own
}

// beginsWithWord reports whether word is name, or a part of it before something other than a letter.
func beginsWithWord(name, word string) bool {
	rest, ok := strings.CutPrefix(name, word)
	return ok && word != "" && (rest == "" || !unicode.IsLetter(rune(rest[0])))
}

func within(dirs []string, file string) bool {
	return slices.ContainsFunc(dirs, func(dir string) bool { return mounts.Below(dir, file) })
}

// ignores reports whether a path is not compared: it is outside /etc, describes the host, or moves.
func (h Host) ignores(at string) bool {
	return !strings.HasPrefix(at, "/etc/") || path.Clean(at) != at || volumes.MayReplace(at) != nil || h.Moves(at)
}

// leftovers matches the names that editors, package managers and drover leave beside a file.
var leftovers = regexp.MustCompile(`(~|\.(bak|old|orig|save|swp|rpmnew|rpmsave|(dpkg|ucf)-[a-z]+))$|\.drover-set|^\.git$`)

// Read returns what this host has at the paths of another host's configuration.
func (h Host) Read(ctx context.Context, of workerapi.Configuration) (workerapi.Configuration, error) {
	c := workerapi.Configuration{Own: of.Own, Others: of.Others, Packaged: of.Packaged}
	roots := slices.DeleteFunc(slices.Concat(of.Own, of.Others), h.ignores)
	if len(roots) == 0 {
		return c, nil
	}
	shipped, found := h.conffiles(), map[string]workerapi.ConfigurationFile{}
	for _, root := range roots {
		err := filepath.WalkDir(h.Root+root, func(at string, d fs.DirEntry, err error) error {
			file := strings.TrimPrefix(at, h.Root)
			switch {
			case err != nil:
			case leftovers.MatchString(d.Name()) || h.Moves(file):
				if d.IsDir() {
					return fs.SkipDir
				}
			case len(found) == mostFiles:
				c.Truncated = true
				return fs.SkipAll
			case d.Type().IsRegular() || d.Type() == fs.ModeSymlink:
				if f, err := describe(at, d.Type() == fs.ModeSymlink, shipped[file].sum); err == nil { // else it counts as missing
					f.Path = file
					found[file] = f
				}
			}
			return ctx.Err()
		})
		if err != nil {
			return c, err
		}
	}
	for file := range shipped {
		if !within(roots, file) || h.Moves(file) {
			continue
		}
		if _, err := os.Lstat(h.Root + file); errors.Is(err, fs.ErrNotExist) {
			found[file] = workerapi.ConfigurationFile{Path: file}
		}
	}
	for _, file := range slices.Sorted(maps.Keys(found)) {
		c.Files = append(c.Files, found[file])
	}
	return c, nil
}

// describe reads a file or link. shipped is the MD5 sum with which a package has installed it, or "".
func describe(at string, link bool, shipped string) (c workerapi.ConfigurationFile, err error) {
	if link {
		to, err := os.Readlink(at)
		return workerapi.ConfigurationFile{Sum: "link " + sum([]byte(to)), Link: true}, err
	}
	f, err := os.OpenFile(at, os.O_RDONLY|unix.O_NOFOLLOW|unix.O_NONBLOCK, 0)
	if err != nil {
		return c, err
	}
	defer f.Close()
	if info, err := f.Stat(); err == nil && info.Size() > mostBytes {
		return workerapi.ConfigurationFile{Sum: "size " + strconv.FormatInt(info.Size(), 10)}, nil
	}
	content, err := io.ReadAll(io.LimitReader(f, mostBytes))
	is := md5.Sum(content) //nolint:gosec // as above
	return workerapi.ConfigurationFile{Sum: sum(content), Shipped: hex.EncodeToString(is[:]) == shipped}, err
}

func sum(content []byte) string {
	all := sha256.Sum256(content)
	return hex.EncodeToString(all[:16])
}

// OfUnit describes one of a unit's files. Comments and empty lines do not count.
func OfUnit(file string, content []byte) workerapi.ConfigurationFile {
	var lines []string
	for line := range strings.Lines(string(content)) {
		if line = strings.TrimSpace(line); line != "" && line[0] != '#' && line[0] != ';' {
			lines = append(lines, line)
		}
	}
	if strings.HasPrefix(file, "/lib/") {
		file = "/usr" + file
	}
	return workerapi.ConfigurationFile{Path: file, Sum: sum([]byte(strings.Join(lines, "\n"))), Shipped: strings.HasPrefix(file, "/usr/lib/")}
}
