package tasks

import (
	"cmp"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// cause says why a task is not plain, in words that follow a number. It is "" for a plain task.
type cause string

const (
	isRoot          cause = "at the root"
	hasChildren     cause = "with children"
	hasEnded        cause = "ended"
	isStopped       cause = "stopped"
	hasSignal       cause = "with a pending signal"
	hasTimer        cause = "with a timer"
	holdsLock       cause = "with a file lock"
	besideZombie    cause = "beside a zombie"
	isReferredTo    cause = "that another process refers to"
	otherProgram    cause = "with another program"
	otherDirectory  cause = "in another directory"
	otherGroup      cause = "with another process group or terminal"
	otherDescriptor cause = "with a pipe or other special file"
	otherSocket     cause = "with a busy or unusual socket or epoll file"
	otherMapping    cause = "with a special mapping"
	otherState      cause = "with other kernel state"
)

// Causes counts the tasks of a tree that are not plain, each under the first cause that was found.
type Causes map[cause]int

// String lists the counts, the highest first.
func (c Causes) String() string {
	var parts []string
	for _, why := range slices.SortedFunc(maps.Keys(c), func(a, b cause) int { return cmp.Or(c[b]-c[a], cmp.Compare(a, b)) }) {
		parts = append(parts, fmt.Sprint(c[why], " ", why))
	}
	return strings.Join(parts, ", ")
}
