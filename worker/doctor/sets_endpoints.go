package doctor

import (
	"os"
	"path"
	"slices"
	"strings"
	"sync"

	"drover/internal/linux/proc"
	"drover/internal/model/workload"
	"drover/worker/files/startfiles"
	"drover/worker/files/volumes"
)

// maxNaming is how many of a tree's processes endpointsOf reads. Later ones are mostly forks with the same arguments.
const maxNaming = 16

// endpointsOf returns the local endpoints that a tree's command lines, variables and configuration name.
func endpointsOf(w workload.Status) []string { return allFiles.Endpoints(programOf(w)) }

// setMentions returns a function that reports whether those have an address or a name. It reads them at its first call.
func setMentions(w workload.Status) func(word string) bool {
	words := sync.OnceValue(func() map[string]bool {
		p, words := programOf(w)
		return allFiles.Words(p, slices.Concat(words, w.Spec.Command))
	})
	return func(word string) bool { return words()[word] }
}

var allFiles = startfiles.ConfigHost{Moves: func(string) bool { return false }}

// programOf returns what a tree runs, with its command lines and variables.
func programOf(w workload.Status) (p startfiles.ConfigProgram, words []string) {
	var programs []string
	pids := proc.Tree(w.Pid, w.Cgroup)
	for _, pid := range pids[:min(len(pids), maxNaming)] {
		if program, err := os.Readlink(proc.Path(pid, "exe")); err == nil {
			programs = append(programs, path.Base(strings.TrimSuffix(program, " (deleted)")))
		}
		args, _ := os.ReadFile(proc.Path(pid, "cmdline")) // a process that has ended names nothing
		variables, _ := os.ReadFile(proc.Path(pid, "environ"))
		words = append(words, string(args), string(variables))
		for _, word := range strings.FieldsFunc(string(args), func(r rune) bool { return r == 0 || r == ' ' || r == '=' }) {
			if strings.HasPrefix(word, "/etc/") {
				p.Args = append(p.Args, word)
			}
		}
	}
	if p.Names = append(volumes.NamesOf(programs), w.Spec.Find.Unit); w.Spec.Traits().OwnRoot {
		p = startfiles.ConfigProgram{} // it does not read the host's files
	}
	return p, words
}
