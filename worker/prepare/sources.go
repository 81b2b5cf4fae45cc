package prepare

import (
	"bytes"
	"cmp"
	"io/fs"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"drover/internal/durable"
	"drover/internal/errs"
	workerapi "drover/worker/api"
)

// A host gets another's sources of packages with their keys, pins and passwords, and none of its own files is replaced. The
// mirror of the distribution is each host's own choice. So is a source that it has already: apt refuses to read one that is
// listed with two keys.

const (
	sourcesDir = "/etc/apt/sources.list.d"
	pinsDir    = "/etc/apt/preferences.d"
)

// aptDirs has the directories whose files follow. A file beside one, such as sources.list, goes into it.
var aptDirs = []string{sourcesDir, pinsDir, "/etc/apt/auth.conf.d", "/etc/apt/apt.conf.d", "/etc/apt/trusted.gpg.d", "/etc/apt/keyrings"}

// aptSource is a line of a .list file, or a stanza of a .sources file. See sources.list(5).
type aptSource struct {
	text                     string
	uris, suites, components []string
	keyrings                 []string // paths; a key within the text is none
	isTrusted                bool
}

func isSourceList(file string) bool {
	return (path.Dir(file) == sourcesDir || file+".d" == sourcesDir) && slices.Contains([]string{".list", ".sources"}, path.Ext(file))
}

// parseSources returns the enabled sources of binary packages.
func parseSources(f workerapi.AptFile) (all []aptSource) {
	if !isSourceList(f.Path) {
		return nil
	}
	if path.Ext(f.Path) == ".sources" {
		for _, stanza := range regexp.MustCompile(`\n\s*\n`).Split(string(f.Content), -1) {
			if s, is := parseStanza(stanza); is {
				all = append(all, s)
			}
		}
		return all
	}
	entry := regexp.MustCompile(`^\s*deb\s+(?:\[([^]]*)\]\s*)?(\S+)\s+([^\s#]+)([^#]*)`)
	for line := range strings.Lines(string(f.Content)) {
		m := entry.FindStringSubmatch(line)
		if m == nil {
			continue
		}
		s := aptSource{text: strings.TrimSpace(line) + "\n", uris: m[2:3], suites: m[3:4], components: strings.Fields(m[4])}
		for option := range strings.FieldsSeq(m[1]) {
			key, value, _ := strings.Cut(option, "=")
			s.setOption(key, value)
		}
		all = append(all, s)
	}
	return all
}

func parseStanza(stanza string) (s aptSource, isEnabled bool) {
	fields, key := map[string]string{}, ""
	for line := range strings.Lines(stanza) {
		if strings.HasPrefix(line, " ") || strings.HasPrefix(line, "\t") {
			fields[key] += line
		} else if name, value, is := strings.Cut(line, ":"); is && !strings.HasPrefix(line, "#") {
			key = strings.ToLower(name)
			fields[key] = value
		}
	}
	s.text = strings.TrimSpace(stanza) + "\n\n"
	s.uris, s.suites, s.components = strings.Fields(fields["uris"]), strings.Fields(fields["suites"]), strings.Fields(fields["components"])
	for key, value := range fields {
		s.setOption(key, strings.TrimSpace(value))
	}
	return s, slices.Contains(strings.Fields(fields["types"]), "deb") && strings.TrimSpace(fields["enabled"]) != "no"
}

func (s *aptSource) setOption(key, value string) {
	switch {
	case key == "trusted":
		s.isTrusted = value == "yes"
	case key == "signed-by" && strings.HasPrefix(value, "/"):
		s.keyrings = strings.Fields(strings.ReplaceAll(value, ",", " "))
	case key == "signed-by":
		s.isTrusted = true // by a key of its own
	}
}

// isDistribution reports whether a source is a mirror of Debian or Ubuntu.
func (s aptSource) isDistribution() bool {
	archive, keyring := whole(`.*/(debian|debian-security|ubuntu|ubuntu-ports)/?|mirror\+.*|.*//security\.debian\.org/?`), whole(`.*/(debian|ubuntu)-archive-keyring\.\w+`)
	hasArea := slices.ContainsFunc(s.components, whole(`main|contrib|non-free.*|restricted|universe|multiverse`).MatchString)
	hasOtherKey := slices.ContainsFunc(s.keyrings, func(file string) bool { return !keyring.MatchString(file) })
	return hasArea && !s.isTrusted && !hasOtherKey && slices.ContainsFunc(s.uris, archive.MatchString)
}

// overlaps reports whether two sources have a suite of the same archive.
func (s aptSource) overlaps(o aptSource) bool {
	place := func(uri string) string {
		_, rest, _ := strings.Cut(uri, ":")
		return strings.Trim(rest, "/")
	}
	isSameArchive := s.isDistribution() && o.isDistribution() || slices.ContainsFunc(s.uris, func(uri string) bool {
		return slices.ContainsFunc(o.uris, func(other string) bool { return place(uri) == place(other) })
	})
	return isSameArchive && slices.ContainsFunc(s.suites, func(suite string) bool { return slices.Contains(o.suites, suite) })
}

// readAptFiles returns a host's files that say where packages come from.
func readAptFiles(root string) (all []workerapi.AptFile) {
	add := func(file string) {
		const maxBytes = 1 << 20
		info, err := os.Stat(root + file)
		if err != nil || !info.Mode().IsRegular() || info.Size() > maxBytes || slices.ContainsFunc(all, func(f workerapi.AptFile) bool { return f.Path == file }) {
			return
		}
		content, err := os.ReadFile(root + file)
		isOtherSetting := strings.Contains(file, "/apt.conf") && !bytes.Contains(content, []byte("Default-Release")) // a proxy, say
		if err == nil && !isOtherSetting {
			all = append(all, workerapi.AptFile{Path: file, Mode: uint32(info.Mode().Perm()), Content: content})
		}
	}
	for _, dir := range aptDirs {
		add(strings.TrimSuffix(dir, ".d"))
		files, _ := filepath.Glob(root + dir + "/*")
		for _, file := range files {
			add(strings.TrimPrefix(file, root))
		}
	}
	for _, f := range slices.Clone(all) {
		for _, s := range parseSources(f) {
			for _, keyring := range s.keyrings {
				add(keyring)
			}
		}
	}
	return all
}

// aptFilesFor returns the files to write on the host below root, for it to have the sources of another. notes name the
// sources that it does not get.
func aptFilesFor(root string, from workerapi.HostNeeds) (all []workerapi.AptFile, notes []string) {
	here, isSameRelease := readAptFiles(root), releaseOf(root) == from.Release
	var known []aptSource
	for _, f := range here {
		known = append(known, parseSources(f)...)
	}
	ownSuite := whole(`(` + regexp.QuoteMeta(from.Release) + `|(old)*stable)(-updates|-security|/updates)?`)
	var keyrings []string
	for _, f := range from.AptFiles {
		if !isSourceList(f.Path) {
			continue
		}
		listed, text := parseSources(f), ""
		isWhole := true
		for _, s := range listed {
			isTaken := false
			switch {
			case s.isDistribution() && (!isSameRelease || slices.ContainsFunc(s.suites, ownSuite.MatchString)):
			case slices.ContainsFunc(known, s.overlaps):
			case !isSameRelease && from.Release != "" && strings.Contains(strings.Join(slices.Concat(s.uris, s.suites), " "), from.Release):
				notes = append(notes, "a source of packages in "+f.Path+" of "+from.Host+" is left out, because it is for "+from.Release)
			case slices.ContainsFunc(s.uris, func(uri string) bool { return isLackingFolder(root, uri, s.suites) }):
				notes = append(notes, "a source of packages in "+f.Path+" of "+from.Host+" is left out, because it is a folder of that host")
			default:
				isTaken = true
				text += s.text
				keyrings = append(keyrings, s.keyrings...)
			}
			isWhole = isWhole && isTaken
		}
		known = append(known, listed...)
		if text == "" {
			continue
		}
		if !isWhole {
			f.Content = []byte(text)
		}
		f.Path = placeFor(root, f.Path, from.Host)
		if earlier, err := os.ReadFile(root + f.Path); err == nil { // it has the sources that have come before
			f.Content = slices.Concat(earlier, []byte("\n"), []byte(text))
		}
		all = append(all, f)
	}
	for _, f := range from.AptFiles {
		hasContent := slices.ContainsFunc(here, func(o workerapi.AptFile) bool { return bytes.Equal(o.Content, f.Content) })
		isInAptDir := slices.Contains(aptDirs, path.Dir(f.Path)) || slices.Contains(aptDirs, f.Path+".d")
		isAboutRelease := strings.Contains(f.Path, "/preferences") || strings.Contains(f.Path, "/apt.conf")
		switch {
		case strings.HasPrefix(f.Path, "/etc/apt/sources.list"):
		case slices.Contains(keyrings, f.Path) || path.Dir(f.Path) == "/etc/apt/keyrings":
			if !exists(root+f.Path) && isKeyring(f.Path) {
				all = slices.Insert(all, 0, f)
			}
		case !isInAptDir || hasContent || strings.Contains(f.Path, "-archive-"): // the distribution's keys are in a package
		case isAboutRelease && !isSameRelease:
			notes = append(notes, f.Path+" of "+from.Host+" is left out, because that host has another release")
		default:
			f.Path = placeFor(root, f.Path, from.Host)
			all = slices.Insert(all, 0, f) // a pin is there before its source
		}
	}
	return all, notes
}

func isKeyring(file string) bool {
	return path.Clean(file) == file && below(file, "/etc", "/usr") && slices.Contains([]string{".gpg", ".asc", ".pgp", ".key"}, path.Ext(file))
}

// isLackingFolder reports whether a source is local, and not on the host below root.
func isLackingFolder(root, uri string, suites []string) bool {
	scheme, dir, _ := strings.Cut(uri, ":")
	if scheme == "cdrom" || scheme == "mirror+file" {
		return scheme == "cdrom" || !exists(root+dir)
	}
	if scheme != "file" && scheme != "copy" {
		return false
	}
	return !slices.ContainsFunc(suites, func(suite string) bool {
		flat, _ := filepath.Glob(filepath.Join(root, dir, suite, "Packages*"))
		return len(flat) > 0 || exists(filepath.Join(root, dir, "dists", suite))
	})
}

// placeFor returns the path for another host's file: its own if that is free, and else one that names that host.
func placeFor(root, file, host string) string {
	dir, name := path.Split(file)
	if slices.Contains(aptDirs, file+".d") {
		dir = file + ".d"
	} else if !exists(root + file) {
		return file
	}
	host = strings.ReplaceAll(host, ".", "_") // apt would take the rest for an extension
	return path.Join(dir, "from-"+host+"-"+name)
}

func writeAptFile(root string, f workerapi.AptFile) error {
	err := os.MkdirAll(root+path.Dir(f.Path), 0o755)
	err = cmp.Or(err, durable.ReplaceShared(root+f.Path, f.Content, fs.FileMode(f.Mode).Perm()&0o644))
	return errs.WrapAs(errs.Failed, err, "add a source of packages")
}
