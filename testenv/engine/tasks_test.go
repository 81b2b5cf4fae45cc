package engine_test

import (
	"crypto/sha256"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	core "github.com/checkpoint-restore/go-criu/v8/crit/images/criu-core"
	"github.com/checkpoint-restore/go-criu/v8/crit/images/fdinfo"
	"github.com/checkpoint-restore/go-criu/v8/crit/images/fs"
	"github.com/checkpoint-restore/go-criu/v8/crit/images/mm"
	"github.com/checkpoint-restore/go-criu/v8/crit/images/pstree"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"drover/engine"
	"drover/engine/criu"
	"drover/engine/image"
	"drover/internal/linux/proc"
	"drover/internal/model/migration"
	"drover/testenv/internal/clients"
)

func TestTheImagesOfPlainTasksAreThoseThatCRIUWrites(t *testing.T) {
	onHost(t, func() {
		const start = `ip link set lo up; FAMILY_WAITS=86400 exec python3 -c "$0" "$1"`
		v := &netTree{outside: startOutside(t, "unshare", "--net", "sh", "-c", start, clients.Family, newBell(t))}
		eventually(t, "all its tasks wait", func() bool {
			asleep := slices.Contains(v.reports(t), "fine 0")
			for status := range proc.ThreadStatuses(proc.Below(v.tree.Pid)) {
				asleep = asleep && status.First("State") == "S"
			}
			return asleep
		})
		v.holdNetwork(t)
		e := criu.New(criu.Config{Injector: startInjector})
		dump := func(carry bool) map[string]string {
			images, err := os.Open(t.TempDir())
			must(t, err)
			defer images.Close()
			o := v.options(t)
			o.TCPEstablished, o.FileLocks, o.ClosedTCP, o.CarryConnections, o.CarryTasks = true, true, true, true, carry
			h, err := e.Dump(t.Context(), engine.DumpRequest{Tree: v.tree, Options: o, Images: images, FinalState: migration.Running, Lazy: true})
			must(t, err)
			threads, forks, err := image.CountClones(images.Name())
			if must(t, err); carry != (threads == clients.FamilyThreads && forks == clients.FamilyForks) {
				t.Errorf("%d threads and %d forks are carried", threads, forks)
			}
			_, err = h.Commit(t.Context())
			must(t, err)
			must(t, image.ExpandCarried(images.Name(), false))
			must(t, image.ExpandClones(images.Name()))
			return tasksIn(t, images.Name())
		}
		dump(false) // which leaves each wait as any later dump finds it
		theirs, ours := dump(false), dump(true)
		both := maps.Clone(ours)
		maps.Copy(both, theirs)
		for _, what := range slices.Sorted(maps.Keys(both)) {
			if ours[what] != theirs[what] {
				t.Errorf("%s: %s", what, firstDifference(ours[what], theirs[what]))
			}
		}
	})
}

func firstDifference(ours, theirs string) string {
	a, b := strings.Split(ours, "\n"), strings.Split(theirs, "\n")
	i := 0
	for i < min(len(a), len(b))-1 && a[i] == b[i] {
		i++
	}
	return fmt.Sprintf("line %d and those before are %q, and in CRIU's images %q", i, a[max(0, i-2):i+1], b[max(0, i-2):i+1])
}

// tasksIn describes each task in a dump's images, without what differs between two dumps.
func tasksIn(t *testing.T, dir string) map[string]string {
	t.Helper()
	in := func(format string, args ...any) string { return filepath.Join(dir, fmt.Sprintf(format, args...)) }
	const epollWait = 232
	files, names := map[uint32]string{}, map[uint32]string{}
	for _, f := range recordsOf[fdinfo.FileEntry](t, in("files.img")) {
		id := f.GetId()
		switch f.Id = nil; {
		case f.GetReg() != nil:
			f.Reg.Id, f.Reg.BuildId = nil, nil // the worker compares mapped files by their content
		case f.GetSgfd() != nil:
			f.Sgfd.Id = nil
		default:
			f = &fdinfo.FileEntry{Type: f.Type} // another test compares connections and epoll files
		}
		files[id], names[id] = partial(f), fmt.Sprint(f.GetReg().GetName(), f.GetReg().GetMode(), f.GetReg().GetSize())
	}
	all := map[string]string{}
	for _, p := range recordsOf[pstree.PstreeEntry](t, in("pstree.img")) {
		pid := p.GetPid()
		slices.Sort(p.GetThreads())
		all[fmt.Sprint("process ", pid)] = partial(p)
		for _, tid := range p.GetThreads() {
			c := recordsOf[core.CoreEntry](t, in("core-%d.img", tid))[0]
			if tc := c.GetTc(); tc != nil {
				alarm := tc.GetTimers().GetReal()
				tc.Flags, alarm.Vusec, alarm.Vsec = nil, nil, new((alarm.GetVsec()+5000)/10000) // no restore reads the flags
			}
			if later := c.GetThreadInfo().GetFpregs().GetXsave(); later != nil {
				later.BndregState = nil // of MPX, which CRIU leaves out on some processors that have it
				// On a processor with shadow stacks, CRIU also notes that a thread has none.
				if cet := later.GetCet(); cet.GetCet() == 0 && cet.GetSsp() == 0 {
					later.Cet = nil
				}
			}
			if r := c.GetThreadInfo().GetGpregs(); r.GetOrigAx() == epollWait {
				r.R10 = new(r.GetR10() / 1e6) // the milliseconds that are left
			}
			all[fmt.Sprint("thread ", tid)] = partial(c)
		}
		dirs, memory := recordsOf[fs.FsEntry](t, in("fs-%d.img", pid))[0], recordsOf[mm.MmEntry](t, in("mm-%d.img", pid))[0]
		all[fmt.Sprint("directories of ", pid)] = fmt.Sprint(files[dirs.GetCwdId()], files[dirs.GetRootId()], dirs.GetUmask())
		for _, m := range memory.GetVmas() {
			const notAccountable = 1 << 18 // since CRIU 4.3, which restores a mapping without it as 4.2 does
			m.Status = new(m.GetStatus() &^ notAccountable)
			file := ""
			if m.GetFlags()&unix.MAP_ANONYMOUS == 0 {
				file, m.Shmid = names[uint32(m.GetShmid())], nil
			}
			all[fmt.Sprintf("mapping %x of %d", m.GetStart(), pid)] = partial(m) + file
		}
		program := files[memory.GetExeFileId()]
		memory.Vmas, memory.ExeFileId = nil, nil
		all[fmt.Sprint("memory of ", pid)] = partial(memory) + program
		table := recordsOf[core.TaskKobjIdsEntry](t, in("ids-%d.img", pid))[0].GetFilesId()
		for _, d := range recordsOf[fdinfo.FdinfoEntry](t, in("fdinfo-%d.img", table)) {
			all[fmt.Sprint("descriptor ", d.GetFd(), " of ", pid)] = fmt.Sprintln(d.GetType(), d.GetFlags()) + files[d.GetId()]
		}
		all[fmt.Sprint("pages of ", pid)] = pagesOf(t, dir, pid, memory.GetMmStartStack())
	}
	return all
}

func partial(m proto.Message) string {
	return prototext.MarshalOptions{AllowPartial: true, Multiline: true}.Format(m)
}

// pagesOf lists the pages that the images omit, and the digests of the others. It skips the stack, on which CRIU's code runs.
func pagesOf(t *testing.T, dir string, pid uint32, stack uint64) string {
	t.Helper()
	space := image.Space{Kind: image.Process, ID: uint64(pid)}
	pages := map[uint64]string{}
	_, entries, err := image.ReadPagemap(dir, space)
	must(t, err)
	for _, e := range entries {
		for at := e.Addr; at < e.End(); at += image.PageSize {
			pages[at] = "omitted"
		}
	}
	must(t, image.ReadPages(dir, space, func(at uint64, data []byte) error {
		for page := range slices.Chunk(data, image.PageSize) {
			pages[at] = fmt.Sprintf("%x", sha256.Sum256(page))
			at += image.PageSize
		}
		return nil
	}))
	var text strings.Builder
	for _, at := range slices.Sorted(maps.Keys(pages)) {
		if at < stack-1<<20 {
			fmt.Fprintf(&text, "%x %s\n", at, pages[at])
		}
	}
	return text.String()
}
