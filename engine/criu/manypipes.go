package criu

import (
	"bytes"
	"encoding/binary"
	"errors"
	"log/slog"
	"os"
	"strconv"
	"sync"

	"golang.org/x/sys/unix"

	"drover/internal/linux/proc"
)

// CRIU lists the inodes of the pipes whose content it has saved, so as to save each only once, and gives up when that list is
// full (dump_one_pipe_data in criu/pipes.c). FIFOs have a list of their own. CRIU calls tee just after it has added a pipe. So
// drover intercepts that call, and empties a list that is full. A pipe with several readers may then be saved twice, of which
// a restore reads one.
//
// The list is a count, followed by the inodes. drover finds it by its whole content, so it leaves a CRIU alone that keeps it
// in another way.

// pipesPerList is NR_PIPES_WITH_DATA.
const pipesPerList = 1024

// pipeLists mirrors CRIU's two lists. Only the interceptor's goroutine uses it.
type pipeLists struct {
	log          *slog.Logger
	pipes, fifos []uint32
}

// interceptPipes makes an interceptor keep room in CRIU's lists, if the tree has enough descriptors to come near their end.
func (d *dump) interceptPipes(s *interceptor) {
	descriptors := 0
	for _, pid := range proc.Tree(d.tree.Pid, d.tree.Cgroup) {
		descriptors += proc.AboutDescriptors(pid)
	}
	if descriptors >= pipesPerList/2 {
		s.copiesPipe = (&pipeLists{log: d.engine.log}).note
	}
}

// note adds the pipe that CRIU is about to copy from a descriptor.
func (l *pipeLists) note(criu, fd int) {
	var st unix.Stat_t
	if unix.Stat(proc.Path(criu, "fd/"+strconv.Itoa(fd)), &st) != nil {
		return // CRIU was killed
	}
	list := &l.fifos
	if st.Dev == pipeDevice() {
		list = &l.pipes
	}
	if *list = append(*list, uint32(st.Ino)); len(*list) < pipesPerList {
		return
	}
	if err := emptyList(criu, *list); err != nil {
		l.log.Warn("cannot make room for more pipes in CRIU", "error", err)
	}
	*list = nil
}

// pipeDevice returns the device of all unnamed pipes.
var pipeDevice = sync.OnceValue(func() uint64 {
	var ends [2]int
	var st unix.Stat_t
	if unix.Pipe2(ends[:], unix.O_CLOEXEC) == nil {
		_ = unix.Fstat(ends[0], &st) // it cannot fail
		unix.Close(ends[0])
		unix.Close(ends[1])
	}
	return st.Dev
})

// emptyList sets the count of the list with these inodes to zero. It is among the initialized data of CRIU's program.
func emptyList(criu int, inodes []uint32) error {
	list, err := binary.Append(nil, binary.NativeEndian, append([]uint32{pipesPerList}, inodes...))
	if err != nil {
		return err
	}
	memory, err := os.OpenFile(proc.Path(criu, "mem"), os.O_RDWR, 0)
	if err != nil {
		return err
	}
	defer memory.Close()
	for m := range proc.Mappings(criu) {
		if m.Perms != "rw-p" || m.Inode == 0 {
			continue
		}
		data := make([]byte, m.End-m.Start)
		n, _ := memory.ReadAt(data, int64(m.Start)) // a mapping may end beyond its file
		if i := bytes.Index(data[:n], list); i >= 0 {
			_, err := memory.WriteAt(make([]byte, 4), int64(m.Start)+int64(i))
			return err
		}
	}
	return errors.New("its list of pipes was not found")
}
