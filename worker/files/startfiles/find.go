package startfiles

import (
	"bytes"
	"io"
	"os"
	"path"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"syscall"

	"drover/worker/host/mounts"
)

// Program says how something is started.
type Program struct {
	Names     []string   // after which its configuration in /etc may be named
	Commands  [][]string // its command lines
	Dir       string     // its working directory, or ""
	Files     []string   // its unit's files and environment files, which need not exist
	Variables []string   // of its environment, as KEY=value
	// IsJob says that it runs only now and then, so that nothing else shows which programs and directories it needs.
	IsJob bool
	// HasOwnBinary says that its compiled program is looked after elsewhere.
	HasOwnBinary bool
	Project      Project
}

// Paths is where a workload's start files are. Its fields become those of a Set.
type Paths struct {
	Roots, Dirs, Needs []string
	// Named are all paths that the roots and the commands have, also without their symbolic links.
	Named                []string
	definitions, mounted []string // among Roots; see Project
}

func lazily(pattern string) func() *regexp.Regexp {
	return sync.OnceValue(func() *regexp.Regexp { return regexp.MustCompile(pattern) })
}

var (
	absolutePath = lazily(`(?:^|[\s"'=:<>(,;|&-])(/[\w.@+*/-]+)`)
	// application matches the directory that holds the code of one application.
	application = lazily(`^(/opt|/srv|/var/www|/home/[^/]+|/usr/local/(lib|share))/[^/.][^/]*`)
	interpreter = lazily(`^((ba|da|z)?sh|python[\d.]*|perl|ruby[\d.]*|node(js)?|java)$`)
	// readAtStart matches the names of code, settings and certificates.
	readAtStart = lazily(`\.(sh|py|pl|rb|php|[cm]?js|jar|java|lua|conf|cnf|cfg|ini|toml|ya?ml|env|pem|crt|cer|key|p12|pfx|jks|htpasswd)$`)
)

// ApplicationDir returns the directory of the application that a path belongs to, such as /opt/shop, or "".
func ApplicationDir(at string) string { return application().FindString(at) }

// ScriptOf returns the first argument of an interpreter that is no option, or "".
func ScriptOf(command []string) string {
	if len(command) == 0 || !interpreter().MatchString(path.Base(command[0])) {
		return ""
	}
	for _, arg := range command[1:] {
		if !strings.HasPrefix(arg, "-") {
			return arg
		}
	}
	return ""
}

// Named returns the absolute paths that occur in a text.
func Named(text string) (paths []string) {
	if !strings.Contains(text, "/") {
		return nil
	}
	for _, m := range absolutePath().FindAllStringSubmatch(text, -1) {
		paths = append(paths, path.Clean(m[1]))
	}
	return paths
}

// search is the state of one Find.
type search struct {
	Host
	etc   ConfigHost
	found Paths
	seen  map[string]bool
	job   bool // the present program is a job
}

// Find returns the paths of the start files of programs. No root is below another.
func (h Host) Find(programs ...Program) Paths {
	s := search{Host: h, seen: map[string]bool{}}
	s.etc = ConfigHost{Root: h.Root, Moves: func(string) bool { return false }} // a volume's settings name files too
	for _, p := range programs {
		s.addProject(p.Project)
		s.addProgram(p)
	}
	all := Paths{
		Dirs: sorted(s.found.Dirs), Needs: sorted(s.found.Needs), Named: s.resolved(sorted(s.found.Named)),
		definitions: s.found.definitions, mounted: s.found.mounted,
	}
	for _, root := range sorted(s.found.Roots) {
		if !Within(all.Roots, root) {
			all.Roots = append(all.Roots, root)
		}
	}
	return all
}

// resolved adds to some paths what they lead to.
func (h Host) resolved(paths []string) []string {
	for _, at := range paths[:min(len(paths), maxFiles)] {
		if to := strings.TrimPrefix(mounts.Resolve(h.Root+at), h.Root); to != at {
			paths = append(paths, to)
		}
	}
	return paths
}

func sorted(all []string) []string { return slices.Compact(slices.Sorted(slices.Values(all))) }

func (s *search) addProgram(p Program) {
	if s.job = p.IsJob; p.IsJob && path.IsAbs(p.Dir) {
		s.addDir(path.Clean(p.Dir))
	}
	s.found.Named = append(s.found.Named, Named(p.Dir+" "+strings.Join(p.Variables, " "))...)
	var args []string
	for _, command := range p.Commands {
		for i, word := range command {
			args = append(args, Named(word)...)
			if !path.IsAbs(word) && path.IsAbs(p.Dir) {
				word = path.Join(p.Dir, word)
			}
			if i == 0 && !p.HasOwnBinary && s.begins(word, elfMagic) || s.isScript(word) || i > 0 && s.runsAsScript(command[0], word, i) {
				s.addCode(word)
			}
		}
		s.addNamed(strings.Join(command, " "))
	}
	args = slices.DeleteFunc(args, func(arg string) bool { return !s.isRegular(arg) })
	names := slices.DeleteFunc(slices.Clone(p.Names), interpreter().MatchString)
	for _, root := range slices.Concat(p.Files, s.etc.Roots(ConfigProgram{Names: names, Args: args})) {
		if s.addSettings(root); p.IsJob && IsPackaged(root) {
			s.found.Needs = append(s.found.Needs, root)
		}
	}
	if len(p.Files) > 0 && ApplicationDir(p.Dir) != "" && !Within(s.Volumes, p.Dir) && !p.IsJob {
		s.addCode(p.Dir)
	}
}

func (s *search) runsAsScript(program, arg string, position int) bool {
	return interpreter().MatchString(path.Base(program)) && (position == 1 || readAtStart().MatchString(arg)) && s.isRegular(arg)
}

// addCode adds a program, with its application's directory if it has one.
func (s *search) addCode(at string) {
	if dir := ApplicationDir(at); dir != "" && !Within(s.Volumes, at) {
		s.add(dir)
	}
	if s.isScript(at) || strings.HasSuffix(at, ".sh") {
		s.addSettings(at)
	} else {
		s.add(at)
	}
}

// addSettings adds a file or directory, and the files that its text and its links name.
func (s *search) addSettings(at string) {
	if at = s.add(at); s.seen[at] || !mayCarry(at) || len(s.seen) > maxFiles || slices.Contains(s.found.definitions, at) {
		return
	}
	s.seen[at] = true
	_ = filepath.WalkDir(s.Root+at, func(file string, d os.DirEntry, err error) error { // what cannot be read names nothing
		if link := strings.TrimPrefix(file, s.Root); err == nil && d.Type() == os.ModeSymlink && s.isRegular(link) {
			if to := s.add(link); IsPackaged(to) {
				s.found.Needs = append(s.found.Needs, to)
			}
		}
		return nil
	})
	for line := range s.etc.Settings(at) {
		s.addNamed(line)
	}
}

// addNamed adds the settings, certificates and scripts that a line names.
func (s *search) addNamed(line string) {
	for _, pattern := range Named(line) {
		if plain, _, isPattern := strings.Cut(pattern, "*"); isPattern {
			s.found.Named = append(s.found.Named, path.Dir(plain))
		} else {
			s.found.Named = append(s.found.Named, pattern)
		}
		if s.job {
			s.addDir(pattern)
		}
		if !mayCarry(pattern) {
			continue
		}
		matches, _ := filepath.Glob(s.Root + pattern)
		for _, match := range matches[:min(len(matches), maxFiles)] {
			at := strings.TrimPrefix(match, s.Root)
			if s.isRegular(at) && (strings.HasPrefix(at, "/etc/") || readAtStart().MatchString(at) || s.isScript(at)) {
				s.addSettings(at)
			}
		}
	}
	if s.job {
		s.addCommands(line)
	}
}

// addCommands adds the programs that begin the commands of a shell's line.
func (s *search) addCommands(line string) {
	for _, command := range strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune("|;&(`", r) }) {
		name, _, _ := strings.Cut(strings.TrimSpace(command), " ")
		for _, dir := range []string{"", "/usr/local/bin/", "/usr/local/sbin/", "/usr/bin/", "/usr/sbin/"} {
			switch at := dir + name; {
			case !s.isRegular(at):
				continue
			case IsPackaged(at):
				s.found.Needs = append(s.found.Needs, at)
			case s.isScript(at) || s.begins(at, elfMagic):
				s.addCode(at)
			}
			break
		}
	}
}

// addDir notes the innermost directory of a path that exists.
func (s *search) addDir(at string) {
	for ; at != "/" && !IsPackaged(at) && !Within(volatile, at) && !Within(s.Volumes, at); at = path.Dir(at) {
		if info, err := os.Stat(s.Root + at); err == nil && info.IsDir() {
			s.found.Dirs = append(s.found.Dirs, at)
			return
		}
	}
}

// add makes roots of a path and of the symbolic links on its way. It returns the path without links.
func (s *search) add(at string) string {
	take := func(at string) {
		hasProject := slices.ContainsFunc(s.found.definitions, func(file string) bool { return strings.HasPrefix(file, at+"/") })
		if mayCarry(at) && !Within(s.Volumes, at) && !hasProject {
			s.found.Roots = append(s.found.Roots, at)
		}
	}
	const maxLinks = 40
	done, rest := "/", strings.Split(at, "/")
	for links := 0; len(rest) > 0 && links < maxLinks; {
		next := path.Join(done, rest[0])
		to, err := os.Readlink(s.Root + next)
		if rest = rest[1:]; err != nil {
			done = next
			continue
		}
		take(next)
		if links, rest = links+1, append(strings.Split(to, "/"), rest...); path.IsAbs(to) {
			done = "/"
		}
	}
	take(done)
	return done
}

func (h Host) isRegular(at string) bool {
	info, err := os.Stat(h.Root + at)
	return path.IsAbs(at) && err == nil && info.Mode().IsRegular()
}

const elfMagic = "\x7fELF"

func (h Host) isScript(at string) bool { return h.begins(at, "#!") }

// begins reports whether an executable file outside the volatile directories starts with these bytes.
func (h Host) begins(at, magic string) bool {
	if info, err := os.Stat(h.Root + at); err != nil || info.Mode()&0o111 == 0 || Within(volatile, at) || !h.isRegular(at) {
		return false
	}
	f, err := os.OpenFile(h.Root+at, os.O_RDONLY|syscall.O_NONBLOCK, 0)
	if err != nil {
		return false
	}
	defer f.Close()
	head, _ := io.ReadAll(io.LimitReader(f, int64(len(magic))))
	return bytes.Equal(head, []byte(magic))
}
