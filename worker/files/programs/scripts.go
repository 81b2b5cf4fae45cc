package programs

import (
	"os"
	"path"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
	"drover/worker/files/startfiles"
)

// scriptsIn returns the script and the Java archives that a command line names. An interpreter reads and closes them, so
// no mapping shows that they were replaced.
func scriptsIn(command []string) (files []string) {
	if path.Base(command[0]) != "java" {
		return []string{startfiles.ScriptOf(command)}
	}
	for _, arg := range command[1:] {
		files = append(files, strings.Split(arg, ":")...) // a class path
	}
	return slices.DeleteFunc(files, func(file string) bool { return !slices.Contains([]string{".jar", ".war", ".java"}, path.Ext(file)) })
}

// changedScripts returns the names of the scripts of a process that have changed since it was started.
func (t Tree) changedScripts(pid int) (names []string) {
	const inexact = time.Second // the start of a process is known only in ticks, and by another clock
	line, _ := os.ReadFile(proc.Path(pid, "cmdline"))
	process, err := proc.Stat(pid)
	if err != nil { // it has ended
		return nil
	}
	here := time.Now().Add(inexact - process.Age()) // a restore counts as a start
	for _, file := range scriptsIn(strings.Split(string(line), "\x00")) {
		at := proc.Path(pid, "root") + file
		if !path.IsAbs(file) {
			at = proc.Path(pid, "cwd") + "/" + file
		}
		var st unix.Stat_t
		if unix.Stat(at, &st) != nil || st.Mode&unix.S_IFMT != unix.S_IFREG {
			continue
		}
		// A package's file has the time of its build, so only its ctime shows an upgrade. A move keeps only the mtime.
		changedBeforeMove := pid == t.Pid && !t.Began.IsZero() && time.Unix(st.Mtim.Unix()).After(t.Began.Add(inexact))
		if changedBeforeMove || time.Unix(st.Ctim.Unix()).After(here) {
			names = append(names, path.Base(file))
		}
	}
	return names
}
