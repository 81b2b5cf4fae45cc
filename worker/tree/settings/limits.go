package settings

import (
	"errors"
	"fmt"
	"maps"
	"math"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"

	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/model/workload"
	"drover/worker/tree/cgroup"
)

// Limits are files of a cgroup with their content: "memory.max": "2147483648".
type Limits map[string]string

// defaults lists the files that are carried, with what a new cgroup has in them
// (Documentation/admin-guide/cgroup-v2.rst in Linux).
var defaults = map[string]string{
	"memory.max": "max", "memory.high": "max", "memory.low": "0", "memory.min": "0", "memory.oom.group": "0",
	"memory.swap.max": "max", "memory.swap.high": "max", "memory.zswap.max": "max", "memory.zswap.writeback": "1",
	"cpu.max": "max 100000", "cpu.max.burst": "0", "cpu.weight": "100", "cpu.idle": "0",
	"cpu.uclamp.min": "0.00", "cpu.uclamp.max": "max",
	"cpuset.cpus": "", "cpuset.mems": "",
	"io.weight": "default 100", "io.bfq.weight": "default 100", "io.prio.class": "no-change",
	"pids.max": "max", "cgroup.max.depth": "max", "cgroup.max.descendants": "max",
}

// hugePages matches the hugetlb limits, which move with a tree like the files in defaults. Their default is "max".
var hugePages = regexp.MustCompile(`^hugetlb\.\d+[KMG]B(\.rsvd)?\.max$`)

// hostBound lists the cgroup files that cannot move, because they name a host's devices or claim its CPUs. unset
// matches a line in such a file that sets nothing.
var (
	hostBound = []string{"io.max", "io.latency", "rdma.max", "misc.max", "dmem.max", "cpuset.cpus.partition"}
	unset     = regexp.MustCompile(`^(|member|\S+( (\w+=)?max)+ ?)$`)
)

// defaultOf returns what a new cgroup has in a file, and whether the file is carried.
func defaultOf(file string) (value string, carried bool) {
	if hugePages.MatchString(file) {
		return "max", true
	}
	value, carried = defaults[file]
	return value, carried
}

// Asked returns the files that hold the limits of a workload's spec.
func Asked(l workload.Limits) Limits {
	const period = 100_000 // microseconds
	files := Limits{}
	if l.Memory != 0 {
		files["memory.max"] = strconv.FormatInt(l.Memory, 10)
	}
	if l.CPU != 0 {
		files["cpu.max"] = fmt.Sprint(int64(math.Round(l.CPU*period)), " ", period)
	}
	if l.Pids != 0 {
		files["pids.max"] = strconv.Itoa(l.Pids)
	}
	if l.CPUWeight != 0 {
		files["cpu.weight"] = strconv.Itoa(l.CPUWeight)
	}
	return files
}

// Changed returns the files to write when a spec's limits change. A limit that is gone gets the kernel's default.
func Changed(from, to workload.Limits) Limits {
	files := Asked(to)
	for file := range Asked(from) {
		if _, stays := files[file]; !stays {
			files[file], _ = defaultOf(file)
		}
	}
	return files
}

// String formats the limits for messages.
func (l Limits) String() string {
	var all []string
	for _, file := range slices.Sorted(maps.Keys(l)) {
		all = append(all, file+"="+l[file])
	}
	return strings.Join(all, ", ")
}

// readLimits returns what is set in a cgroup: the limits that can be carried, and the others as text.
func readLimits(g cgroup.Group) (limits Limits, left []string) {
	limits = Limits{}
	entries, _ := os.ReadDir(string(g)) // a group that is gone has none
	for _, e := range entries {
		file := e.Name()
		usual, carried := defaultOf(file)
		if !carried && !slices.Contains(hostBound, file) {
			continue
		}
		lines := strings.Split(content(string(g), file), "\n")
		if carried { // further lines are weights for single devices
			if value := lines[0]; value != usual && value != "" && !endless(value) {
				limits[file] = value
			}
			lines = lines[1:]
		}
		for _, line := range lines {
			if !unset.MatchString(line) {
				left = append(left, file+"="+line)
			}
		}
	}
	if limits["cpu.idle"] != "" { // an idle cgroup shows a weight, but the kernel refuses to set one
		delete(limits, "cpu.weight")
	}
	return limits, left
}

// endless reports whether a value is the number that hugetlb shows for "max".
func endless(value string) bool {
	n, err := strconv.ParseUint(value, 10, 64)
	return err == nil && n > 1<<62
}

// Set writes the limits into a cgroup of drover's. It fails if this host cannot give one of them.
func (l Limits) Set(g cgroup.Group) error {
	if failed := l.set(g); len(failed) > 0 {
		return errs.New(errs.Refused, "%w", failed[0]).WithNext("leave out the limit, or %s", FixControllers)
	}
	return nil
}

// FixControllers says how a host gets the controllers that it lacks.
const FixControllers = "use a host that has the controller in cgroup v2 (boot with systemd.unified_cgroup_hierarchy=1)"

// set writes every limit that it can, and returns why the others failed.
func (l Limits) set(g cgroup.Group) (failed []error) {
	for _, file := range slices.Sorted(maps.Keys(l)) {
		if err := setLimit(g, file, l[file]); err != nil {
			failed = append(failed, fmt.Errorf("%s=%s cannot be set: %w", file, l[file], err))
		}
	}
	return failed
}

func setLimit(g cgroup.Group, file, value string) error {
	if _, carried := defaultOf(file); !carried {
		return errors.New("this release of drover does not know it")
	}
	if err := enable(g, Controller(file)); err != nil {
		return err
	}
	if file == "cpuset.cpus" && !Offered(g).Covers(List(value)) {
		return fmt.Errorf("this host has the processors %s", Offered(g))
	}
	return write(string(g), file, value)
}

// Prepare enables the controllers that the limits need in one of drover's cgroups. Memory counts towards a limit only
// if the controller was enabled when it was allocated. Set and Settings.Apply report any failure.
func (l Limits) Prepare(g cgroup.Group) {
	for file := range l {
		_ = enable(g, Controller(file))
	}
}

// Controller returns the controller that a file belongs to, "" if every cgroup has the file.
func Controller(file string) string {
	if name, _, _ := strings.Cut(file, "."); name != "cgroup" {
		return name
	}
	return ""
}

// Controllers lists a cgroup's available controllers.
func Controllers(g cgroup.Group) []string {
	return strings.Fields(content(string(g), "cgroup.controllers"))
}

// enable enables a controller in all groups above g.
func enable(g cgroup.Group, controller string) error {
	if controller == "" || slices.Contains(Controllers(g), controller) {
		return nil
	}
	above, ok := parent(g)
	if !ok {
		return fmt.Errorf("cgroup v2 has no %s controller on this host", controller)
	}
	if err := enable(above, controller); err != nil {
		return err
	}
	return write(string(above), "cgroup.subtree_control", "+"+controller)
}

// parent returns the group above g; ok is false at the root.
func parent(g cgroup.Group) (above cgroup.Group, ok bool) {
	dir := filepath.Dir(string(g))
	_, err := os.Stat(filepath.Join(dir, "cgroup.procs"))
	return cgroup.Group(dir), err == nil && dir != string(g)
}

// content returns what a file of the kernel's holds, "" if it is not there.
func content(dir, file string) string {
	b, _ := osfile.ReadPlain(filepath.Join(dir, file))
	return strings.TrimSpace(string(b))
}

func write(dir, file, value string) error {
	return osfile.Set(filepath.Join(dir, file), value)
}
