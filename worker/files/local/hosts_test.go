package local

import (
	"context"
	"fmt"
	"io"
	"io/fs"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/files"
	"drover/worker/files/mirror"
	"drover/worker/records"
	"drover/worker/resources"
)

// failer is a *testing.T or a *rapid.T.
type failer interface {
	Helper()
	Fatalf(format string, args ...any)
	Cleanup(func())
}

// localHost is a Controller whose files are in a directory.
type localHost struct {
	*Controller
	t         failer
	unmanaged []workerapi.Service
}

func newHost(t failer, name string) *localHost {
	dir, err := os.MkdirTemp("", "local")
	h := &localHost{t: t}
	h.must(err)
	t.Cleanup(func() { os.RemoveAll(dir) })
	store, err := records.OpenStore(dir + "/state")
	h.must(err)
	here := &resources.Host{Store: store, Log: slog.New(slog.DiscardHandler), Asides: resources.NewAsides(store.Dir())}
	h.Controller = &Controller{here: here, host: name, root: dir + "/root"}
	h.must(os.MkdirAll(h.root, 0o755))
	h.restart()
	return h
}

// restart makes a new Controller on the same files.
func (h *localHost) restart() {
	c := New(h.host, h.here, func(context.Context) ([]workerapi.Service, error) { return h.unmanaged, nil })
	c.root, c.servicesLast = h.root, 0
	h.must(c.Load())
	h.t.Cleanup(c.inventory.Close)
	h.Controller = c
}

func (h *localHost) must(err error) {
	h.t.Helper()
	if err != nil {
		h.t.Fatalf("%v", err)
	}
}

// write takes pairs of a path and its text.
func (h *localHost) write(pairs ...string) {
	h.t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		h.must(os.MkdirAll(filepath.Dir(h.root+pairs[i]), 0o755))
		h.must(os.WriteFile(h.root+pairs[i], []byte(pairs[i+1]), 0o644))
	}
}

// awaitLaterTimes returns when a file that is written gets a later time than the present. The kernel's clock for files is coarse.
func (h *localHost) awaitLaterTimes() {
	probe, now := filepath.Join(h.here.Store.Dir(), "probe"), time.Now()
	for {
		h.must(os.WriteFile(probe, []byte("x"), 0o600))
		if info, err := os.Stat(probe); err != nil || info.ModTime().After(now) {
			return
		}
	}
}

// missing is the text of a file that is not there.
const missing = "(missing)"

// has takes pairs of a path and the text that it must have.
func (h *localHost) has(pairs ...string) {
	h.t.Helper()
	for i := 0; i < len(pairs); i += 2 {
		text, err := os.ReadFile(h.root + pairs[i])
		if err != nil {
			text = []byte(missing)
		}
		if string(text) != pairs[i+1] {
			h.t.Fatalf("%s on %s is %q, want %q", pairs[i], h.host, text, pairs[i+1])
		}
	}
}

// contentsOf describes all files below a directory, by their paths in it.
func contentsOf(dir string) map[string]string {
	all := map[string]string{}
	_ = filepath.WalkDir(dir, func(at string, _ fs.DirEntry, _ error) error {
		var st unix.Stat_t
		if err := unix.Lstat(at, &st); at == dir || err != nil {
			return err
		}
		a, _ := mirror.AttributesAt(unix.AT_FDCWD, at, &st)
		text := []byte{}
		if st.Mode&unix.S_IFMT == unix.S_IFREG {
			text, _ = os.ReadFile(at)
		}
		all[strings.TrimPrefix(at, dir)] = fmt.Sprintf("%o %d %q %q %q", a.Mode, a.UID, a.Link, a.Extended, text)
		return nil
	})
	return all
}

// run gives the host a workload of its own, whose settings and code are at some paths.
func (h *localHost) run(name string, start ...string) {
	h.must(h.here.Store.Put(records.Record{Spec: workload.Spec{Name: name, Kind: workload.Adopt, FindVolumes: true}, State: workload.Running, Epoch: 1}))
	h.NoteStart(name, start, nil, nil)
	h.must(h.look(context.Background()))
}

// move is a move under way.
type move struct {
	from, to  *localHost
	r         records.Record // on the target
	picker    *Sender
	sender    *files.Sender
	sourceHad map[string]string // when it began, if a test has noted that
}

// begin offers a workload's files to a target. The error is the target's refusal.
func (h *localHost) begin(name string, to *localHost) (*move, error) {
	ctx, r := context.Background(), h.here.Store.Get(name)
	m := &move{from: h, to: to, sender: files.NewSender(h.here.Log)}
	h.t.Cleanup(m.sender.Close)
	m.r = records.Record{Spec: r.Spec, State: records.Reserved, Epoch: r.Epoch, Migration: migration.ID(fmt.Sprint(name, "-", r.Epoch))}
	to.must(to.here.Store.Put(m.r))
	ours, theirs := net.Pipe()
	go func() {
		defer theirs.Close()
		_, _ = to.Receive(ctx, m.r.Migration, workerapi.Inventory{Spec: r.Spec}, theirs)
	}()
	var err error
	if m.picker, err = h.Offer(ctx, r, ours); err != nil {
		m.rollBack()
	}
	return m, err
}

// pass returns how many names the source has looked at.
func (m *move) pass(when mirror.When) int {
	names, err := m.tryPass(when)
	m.from.must(err)
	return names
}

func (m *move) tryPass(when mirror.When) (names int, _ error) {
	ctx := context.Background()
	dir, err := m.picker.Dir(ctx, when)
	m.from.must(err)
	receiver := &files.Receiver{Workload: m.r.Spec.Name, Local: m.to.arrivalOf(m.r.Spec.Name)}
	err = files.Pipe(func(out io.Writer) error {
		found, err := m.sender.Pass(ctx, files.List{dir}, func() []int { return nil }, mirror.PassOptions{When: when}, out)
		names = found.Names
		return err
	}, func(in io.Reader) error { return receiver.Update(ctx, in) })
	return names, err
}

func (m *move) commit() {
	m.pass(mirror.Still)
	m.from.Leaving(m.r.Spec.Name)
	m.from.must(m.from.here.Store.Put(records.Record{Spec: m.r.Spec, State: records.Gone, Epoch: m.r.Epoch + 1}))
	m.to.must(m.to.here.Store.Put(records.Record{Spec: m.r.Spec, State: workload.Running, Epoch: m.r.Epoch + 1}))
	m.to.must(m.to.Conclude(context.Background()))
}

func (m *move) rollBack() {
	m.to.must(m.to.here.Store.Put(records.Record{Spec: m.r.Spec, State: records.Gone, Epoch: m.r.Epoch}))
	m.to.must(m.to.Conclude(context.Background()))
}

func (h *localHost) moveTo(name string, to *localHost) {
	h.t.Helper()
	m, err := h.begin(name, to)
	h.must(err)
	m.pass(mirror.Running)
	m.commit()
}

// setAside describes the files that the host has set aside, by their former paths.
func (h *localHost) setAside() map[string]string {
	list, err := h.here.Asides.List()
	h.must(err)
	all := map[string]string{}
	for _, aside := range list {
		for at := range contentsOf(aside.Path) {
			if text, err := os.ReadFile(aside.Path + at); err == nil {
				all[at] = string(text)
			}
		}
	}
	return all
}

func twoHosts(t *testing.T) (old, other *localHost) { return newHost(t, "old"), newHost(t, "new") }
