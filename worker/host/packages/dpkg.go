package packages

import (
	"os"
	"path/filepath"
	"strings"
)

// The files dpkg*.go read what dpkg knows of a host's packages and their files.  The formats are those of deb-status(5),
// deb-md5sums(5) and dpkg(1). A host without dpkg has no packages.

const adminDir = "/var/lib/dpkg"

// Database is dpkg's status file.
type Database struct {
	// Packages has no packages that were removed.
	Packages map[string]Package

	root string
}

// Package is one package of a Database.
type Package struct {
	Version   string
	Installed bool // else its installation has not ended
	Held      bool
	Depends   []string          // without those that have alternatives
	Conffiles map[string]string // the MD5 sums with which they were installed, by path
	Traits
}

// ReadDatabase reads the database of the host whose files are below root, which is "" for this one.
func ReadDatabase(root string) Database {
	d := Database{Packages: map[string]Package{}, root: root}
	journal, _ := filepath.Glob(root + adminDir + "/updates/[0-9]*") // of a dpkg that runs, or was killed
	for _, file := range append([]string{root + adminDir + "/status"}, journal...) {
		text, _ := os.ReadFile(file)
		for stanza := range strings.SplitSeq(string(text), "\n\n") {
			d.add(stanza)
		}
	}
	return d
}

func (d Database) add(stanza string) {
	var name, state, field string
	var p Package
	for line := range strings.SplitSeq(stanza, "\n") {
		if strings.HasPrefix(line, " ") {
			if words := strings.Fields(line); field == "Conffiles" && len(words) == 2 { // a third says that it is obsolete
				p.Conffiles[words[0]] = words[1]
			}
			continue
		}
		key, value, _ := strings.Cut(line, ":")
		field, value = key, strings.TrimSpace(value)
		p.note(key, value)
		switch key {
		case "Package":
			name = value
		case "Version":
			p.Version = value
		case "Status":
			state = value[strings.LastIndex(value, " ")+1:]
			p.Held = strings.HasPrefix(value, "hold ")
		case "Conffiles":
			p.Conffiles = map[string]string{}
		case "Depends", "Pre-Depends":
			for other := range strings.SplitSeq(value, ", ") {
				if !strings.Contains(other, "|") {
					p.Depends = append(p.Depends, other[:strings.IndexAny(other+" ", " :")])
				}
			}
		}
	}
	p.Installed = state == "installed"
	switch {
	case name == "":
	case state == "not-installed", state == "config-files":
	default:
		d.Packages[name] = p
	}
}

// DatabaseStamp identifies a version of the database.
type DatabaseStamp struct{ status, journal int64 }

// StampOf returns a value that changes whenever dpkg does something.
func StampOf(root string) DatabaseStamp {
	modified := func(name string) int64 {
		info, err := os.Stat(root + adminDir + name)
		if err != nil {
			return 0
		}
		return info.ModTime().UnixNano()
	}
	return DatabaseStamp{modified("/status"), modified("/updates")}
}
