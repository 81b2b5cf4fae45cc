package host

import (
	"bufio"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"drover/internal/errs"
)

// Starved are processes that get no more memory: the kernel's OOM killer ends each as soon as it asks for a page.
type Starved struct {
	group, home group
}

// starvedBytes is less than any process needs for its next page: what it has when it is starved is not counted.
const starvedBytes = 64 << 10

// Starve puts a process of the host (a machine's pid), and those that it will start, into a memory cgroup that is full.
// The caller ends it with Feed. The machine's memory controller is looked for in cgroup v1: a v2 group with processes
// cannot be given one.
func (h *Host) Starve(pid int) (*Starved, error) {
	home, err := groupV1("memory")
	if err != nil {
		return nil, errs.New(errs.Refused, "starve pid %d on host %s: %w", pid, h.Name, err)
	}
	s := &Starved{group: home.child(fmt.Sprintf("drover-testbed-%s-%s-%d", h.bed.ID, h.Name, pid)), home: home}
	if err := s.group.make(); err != nil {
		return nil, err
	}
	for _, w := range [][2]string{{"memory.limit_in_bytes", strconv.Itoa(starvedBytes)}, {"cgroup.procs", strconv.Itoa(pid)}} {
		if err := s.group.write(w[0], w[1]); err != nil {
			s.Feed()
			return nil, errs.New(errs.Failed, "starve pid %d on host %s: %w", pid, h.Name, err)
		}
	}
	return s, nil
}

// Feed undoes Starve for the surviving processes. It is idempotent.
func (s *Starved) Feed() {
	_ = s.group.write("memory.limit_in_bytes", "-1")
	left, _ := os.ReadFile(filepath.Join(string(s.group), "cgroup.procs"))
	for pid := range strings.FieldsSeq(string(left)) {
		_ = s.home.write("cgroup.procs", pid) // it may have ended
	}
	_ = os.Remove(string(s.group))
}

// groupV1 returns this process's group in the v1 hierarchy of a controller.
func groupV1(controller string) (group, error) {
	top := "/sys/fs/cgroup/" + controller
	text, err := os.Open("/proc/self/cgroup")
	if err != nil {
		return "", err
	}
	defer text.Close()
	for lines := bufio.NewScanner(text); lines.Scan(); {
		parts := strings.SplitN(lines.Text(), ":", 3)
		if len(parts) == 3 && slices.Contains(strings.Split(parts[1], ","), controller) {
			for _, g := range []string{top + parts[2], top} { // in a container the path may be the outer one's
				if _, err := os.Stat(filepath.Join(g, "cgroup.procs")); err == nil {
					return group(g), nil
				}
			}
		}
	}
	return "", fmt.Errorf("no cgroup v1 %s controller is mounted at %s", controller, top)
}
