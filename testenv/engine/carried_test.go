package engine_test

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/checkpoint-restore/go-criu/v8/crit/images/eventpoll"
	"github.com/checkpoint-restore/go-criu/v8/crit/images/fdinfo"
	tcpstream "github.com/checkpoint-restore/go-criu/v8/crit/images/tcp-stream"
	"golang.org/x/sys/unix"
	"google.golang.org/protobuf/encoding/prototext"
	"google.golang.org/protobuf/proto"

	"drover/engine"
	"drover/engine/criu"
	"drover/engine/image"
	"drover/internal/model/migration"
	"drover/testenv/internal/clients"
)

func TestAOneShotEpollEntryThatHasFiredStaysSilent(t *testing.T) {
	const program = `
import os, select, signal, socket
signal.pthread_sigmask(signal.SIG_BLOCK, [signal.SIGUSR1])
listener, poll, names, pairs = socket.create_server(("127.0.0.1", 0)), select.epoll(), {}, {}
for name, flag in [("fired", select.EPOLLONESHOT), ("armed", select.EPOLLONESHOT), ("edge", select.EPOLLET), ("level", 0)] + [(n, 0) for n in range(200)]:
    _, s = pairs[name] = socket.create_connection(listener.getsockname()), listener.accept()[0]
    names[s.fileno()] = name
    poll.register(s, select.EPOLLIN | flag)
pairs["fired"][0].send(b"x")
poll.poll()
pairs["fired"][1].recv(1)
reader, writer = os.pipe()
names[reader] = "pipe"
poll.register(reader, select.EPOLLIN | select.EPOLLONESHOT)
os.write(writer, b"x")
poll.poll()
os.read(reader, 1)
for name in "armed", "edge", "level":
    pairs[name][0].send(b"x")
print("ready", flush=True)
signal.sigwait([signal.SIGUSR1])
pairs["fired"][1].shutdown(socket.SHUT_RDWR)
os.close(writer)
print(*sorted(names[fd] for fd, _ in poll.poll(0)), *os.read(reader, 1), flush=True)
signal.pause()
`
	onHost(t, func() {
		for _, carry := range []bool{false, true} {
			v := startOutside(t, "python3", "-c", program)
			eventually(t, "it is ready", func() bool { return slices.Contains(v.reports(t), "ready") })
			w := &waiting{T: t, outside: v, e: criu.New(criu.Config{Injector: startInjector})}
			options := engine.Options{TCPEstablished: true, QuietTCP: true, CarryConnections: carry}
			var memory copied
			w.finish(w.dump(engine.DumpRequest{Options: options, Lazy: true}, func() { memory = copyMemory(t, v.tree, w.images.Name()) }))
			carried, err := image.ReadCarried(w.images.Name())
			if must(t, err); carry != (carried.Count() > 0) {
				t.Fatalf("%d connections are carried", carried.Count())
			}
			eventually(t, "the tree is gone", func() bool { return unix.Kill(v.tree.Pid, 0) != nil })
			filler := startFiller(t, w.e, v.tree, w.images.Name(), memory)
			h, err := w.e.Restore(t.Context(), engine.RestoreRequest{Images: w.images, Cgroup: v.tree.Cgroup, Options: options, Lazy: true})
			must(t, err)
			_, err = filler.Fill(t.Context(), nil)
			must(t, err)
			w.finish(h)
			must(t, unix.Kill(v.tree.Pid, unix.SIGUSR1))
			eventually(t, "it has polled", func() bool { return len(v.reports(t)) > 1 })
			if got := v.reports(t)[1]; got != "armed edge level" {
				t.Errorf("with %d connections carried, these report events: %s", carried.Count(), got)
			}
		}
	})
}

func TestExpandedImagesAreThoseThatCRIUWrites(t *testing.T) {
	onHost(t, func() {
		v := &netTree{outside: startOutside(t, "unshare", "--net", "sh", "-c", `ip link set lo up; exec python3 -c "$0" 64`, clients.EchoServer)}
		eventually(t, "both processes are ready", func() bool { return strings.Count(strings.Join(v.reports(t), ""), "ready") == 2 })
		v.holdNetwork(t)
		e := criu.New(criu.Config{})
		for _, streams := range []bool{false, true} {
			dump := func(carry bool) map[string]string {
				images, err := os.Open(t.TempDir())
				must(t, err)
				defer images.Close()
				o := v.options(t)
				o.TCPEstablished, o.ClosedTCP, o.QuietTCP, o.CarryConnections = true, !streams, streams, carry
				h, err := e.Dump(t.Context(), engine.DumpRequest{Tree: v.tree, Options: o, Images: images, FinalState: migration.Running, Lazy: true})
				must(t, err)
				_, err = h.Commit(t.Context())
				must(t, err)
				carried, err := image.ReadCarried(images.Name())
				if must(t, err); carry != (carried.Count() == 2*3*2*64) {
					t.Fatalf("%d connections are carried", carried.Count())
				}
				must(t, image.ExpandCarried(images.Name(), streams))
				return socketsAndEpolls(t, images.Name())
			}
			ours, theirs := dump(true), dump(false) // in this order, because CRIU sends a probe when it leaves repair mode
			if len(ours) != len(theirs) {
				t.Errorf("the images have %d descriptors, and CRIU's %d", len(ours), len(theirs))
			}
			for _, fd := range slices.Sorted(maps.Keys(theirs)) {
				if ours[fd] != theirs[fd] {
					t.Fatalf("%s is\n%s\nand in CRIU's images\n%s", fd, ours[fd], theirs[fd])
				}
			}
		}
	})
}

// socketsAndEpolls describes each descriptor in a dump's images, without what differs between two dumps.
func socketsAndEpolls(t *testing.T, dir string) map[string]string {
	t.Helper()
	files := map[uint32]*fdinfo.FileEntry{}
	for _, f := range recordsOf[fdinfo.FileEntry](t, filepath.Join(dir, "files.img")) {
		files[f.GetId()] = f
	}
	tables, err := filepath.Glob(filepath.Join(dir, "fdinfo-*.img"))
	must(t, err)
	all := map[string]string{}
	for _, table := range tables {
		for _, d := range recordsOf[fdinfo.FdinfoEntry](t, table) {
			text := fmt.Sprint(d.GetType(), " ", d.GetFlags())
			if s := files[d.GetId()].GetIsk(); s != nil {
				s.Id = new(uint32(0))
				ofRoot := []byte{0xa8, 0x01, 0} // the field uid of CRIU 4.3; a socket without it is root's too
				s.ProtoReflect().SetUnknown(bytes.TrimPrefix(s.ProtoReflect().GetUnknown(), ofRoot))
				text += prototext.Format(s) + fmt.Sprintf("%x", s.ProtoReflect().GetUnknown())
				for _, stream := range recordsOf[tcpstream.TcpStreamEntry](t, filepath.Join(dir, fmt.Sprintf("tcp-stream-%x.img", s.GetIno()))) {
					stream.Timestamp = nil
					text += prototext.Format(stream)
				}
			}
			if e := files[d.GetId()].GetEpfd(); e != nil {
				e.Id = new(uint32(0))
				slices.SortFunc(e.GetTfd(), func(a, b *eventpoll.EventpollTfdEntry) int { return int(a.GetTfd()) - int(b.GetTfd()) })
				for _, w := range e.GetTfd() {
					w.Dev, w.Inode, w.Pos = nil, nil, nil // no restore reads them
				}
				text += prototext.Format(e)
			}
			all[fmt.Sprint("descriptor ", d.GetFd(), " of ", filepath.Base(table))] = text
		}
	}
	return all
}

// recordsOf decodes an image with CRIU's own definitions. An image that does not exist has no records.
func recordsOf[T any, P interface {
	*T
	proto.Message
}](t *testing.T, path string) (all []P) {
	t.Helper()
	b, err := os.ReadFile(path)
	if os.IsNotExist(err) {
		return nil
	}
	must(t, err)
	for b = b[8:]; len(b) > 0; {
		size, record := binary.LittleEndian.Uint32(b), P(new(T))
		must(t, proto.Unmarshal(b[4:4+size], record))
		all, b = append(all, record), b[4+size:]
	}
	return all
}
