package settings

import (
	"encoding/json"
	"errors"
	"io"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/proc"
	"drover/internal/parallel"
	"drover/worker/tree/cgroup"
)

// Settings holds one tree's settings. Anything not listed has the kernel's default.
type Settings struct {
	Limits Limits `json:"limits,omitempty"`
	// Outgrows is how many bytes the tree grows by when restored, if that puts it above its memory.max.
	Outgrows int64 `json:"outgrows,omitempty"`
	// Threads are listed by their ids in the tree's own pid namespace.
	Threads map[int]Thread `json:"threads,omitempty"`
	// Left describes the settings that cannot move.
	Left []string `json:"left,omitempty"`
}

// Read returns the settings of the tree in a cgroup. It leaves out threads that end meanwhile.
func Read(g cgroup.Group) (*Settings, error) {
	pids, err := g.Pids()
	if err != nil {
		return nil, err
	}
	s := &Settings{Threads: map[int]Thread{}}
	s.Limits, s.Left = readLimits(g)
	s.Outgrows = outgrows(g, s.Limits, pids)
	usual := usualProcessors(g)
	ids := slices.Collect(threadsOf(pids))
	threads, err := parallel.Map(ids, func(id threadID) (Thread, error) {
		t, err := id.read(usual, false)
		if ended(err) {
			return Thread{}, nil
		}
		return t, errs.WrapAs(errs.Failed, err, "read the settings of thread %d", id.tid)
	})
	if err != nil {
		return nil, err
	}
	for i, t := range threads {
		if t != (Thread{}) {
			s.Threads[ids[i].inside()] = t
		}
	}
	return s, nil
}

// Apply applies the settings to a restored tree that has not run yet; root is its first process. It sets all that this
// host allows and describes the rest in missed, because a recovery must not fail over a setting. s is nil for an older
// release's images.
func (s *Settings) Apply(g cgroup.Group, root int) (missed []string, err error) {
	pids, err := g.Pids()
	if err != nil {
		return nil, err
	}
	criu := proc.Status(root).Int("PPid") // it may not have left the cgroup yet
	pids = slices.DeleteFunc(pids, func(pid int) bool { return pid == criu })
	if s == nil {
		return nil, dropInheritedScore(pids)
	}
	for _, what := range s.Left {
		missed = append(missed, what+" was not carried")
	}
	limits, raised := s.Limits.raisedBy(s.Outgrows)
	if raised != "" {
		missed = append(missed, raised)
	}
	failed := limits.set(g) // first: a cpuset changes the CPUs of all threads
	usual, offered := usualProcessors(g), Offered(g)
	slackIsUsual := map[int]bool{} // a restored thread has inherited that of the first one
	for _, pid := range pids {
		slackIsUsual[pid] = slackOf(pid) == usualSlack
	}
	refused, _ := parallel.Map(slices.Collect(threadsOf(pids)), func(id threadID) ([]error, error) {
		var want Thread
		if len(s.Threads) > 0 {
			want = s.Threads[id.inside()]
		}
		return id.set(want, usual, offered, slackIsUsual[id.pid]), nil
	})
	for _, err := range append(failed, slices.Concat(refused...)...) {
		missed = append(missed, err.Error())
	}
	slices.Sort(missed)
	return slices.Compact(missed), nil
}

// fileName is the name of the settings file among a dump's images. It ends in .img, like every file of a dump that is
// sent and kept. CRIU and earlier releases ignore it.
const fileName = "drover-settings.img"

// maxFile limits how many bytes of the settings file are read: enough for half a million threads.
const maxFile = 64 << 20

// Save writes the settings into a directory of images.
func (s *Settings) Save(images *os.File) error {
	f, err := openIn(images, unix.O_WRONLY|unix.O_CREAT|unix.O_TRUNC)
	if err == nil {
		err = errors.Join(json.NewEncoder(f).Encode(s), f.Close())
	}
	return errs.WrapAs(errs.Failed, err, "write %s", fileName)
}

// Load reads the settings in a directory of images. It returns nil if the images have none.
func Load(images *os.File) (*Settings, error) {
	f, err := openIn(images, unix.O_RDONLY)
	if errors.Is(err, unix.ENOENT) {
		return nil, nil //nolint:nilnil // Apply takes it
	}
	var s Settings
	if err == nil {
		defer f.Close()
		err = json.NewDecoder(io.LimitReader(f, maxFile)).Decode(&s)
	}
	if err != nil {
		return nil, errs.New(errs.Invalid, "read %s: %w", fileName, err).WithNext("take the images again")
	}
	return &s, nil
}

func openIn(images *os.File, flags int) (*os.File, error) {
	fd, err := unix.Openat(int(images.Fd()), fileName, flags|unix.O_NOFOLLOW|unix.O_CLOEXEC, 0o600)
	if err != nil {
		return nil, err
	}
	return os.NewFile(uintptr(fd), fileName), nil
}
