package network

import (
	"errors"
	"slices"
	"strings"
	"sync"

	"github.com/cilium/ebpf"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/internal/linux/rawnl"
)

// This file runs BPF programs on the frames that leave a link, on kernels without tcx (before Linux 6.6). Each
// program is a filter of the link's clsact qdisc, and stays until it is detached or the link is removed.
//
// The qdisc may be somebody else's, with filters of theirs. drover's filters run before those, and pass on what they do
// not drop. The package stores nothing: a filter's handle and name say whose it is, and whether drover has added the
// qdisc. All functions act in the calling thread's network namespace, on the link with the given index.

// From include/uapi/linux/pkt_sched.h and pkt_cls.h.
const (
	qdiscParent, qdiscHandle = 0xfffffff1, 0xffff0000
	ingress, egress          = 0xfffffff2, 0xfffffff3

	bpfFD, bpfName, bpfFlags, bpfGeneralFlags = 6, 7, 8, 9
	directAction, skipHardware                = 1, 1

	sizeofTcmsg = 20
)

const (
	// priority is the first. Among the BPF filters of one priority, the newest runs first.
	priority = 1
	// ownHandle is set in the handles of drover's filters, because other programs replace filters with low handles. The
	// remaining bits are a program's ID.
	ownHandle = 1 << 31
	// ownName begins the names of drover's filters. They end with withQdisc if drover has added the qdisc.
	ownName, withQdisc = "drover_", "+qdisc"
)

// changing is held from reading a link's filters until they are changed.
var changing sync.Mutex

// filter is a filter of any kind and owner.
type filter struct {
	parent, handle, chain uint32
	priority              uint16
	name                  string
}

func (f filter) isOwn() bool { return f.handle&ownHandle != 0 && strings.HasPrefix(f.name, ownName) }

func (f filter) is(id ebpf.ProgramID) bool { return f.isOwn() && f.handle == ownHandle|uint32(id) }

// qdisc is what a link has in the place of a clsact qdisc.
type qdisc struct {
	conn    *rawnl.Conn
	link    int
	kind    string   // "" if there is none
	filters []filter // in the order in which they run
}

// isOwn reports whether drover has added the qdisc.
func (q qdisc) isOwn() bool {
	return q.kind == "clsact" && slices.ContainsFunc(q.filters, func(f filter) bool { return f.isOwn() && strings.HasSuffix(f.name, withQdisc) })
}

// with calls do with a link's qdisc, which no other goroutine changes meanwhile.
func with(link int, do func(qdisc) error) error {
	changing.Lock()
	defer changing.Unlock()
	c, err := rawnl.Dial(unix.NETLINK_ROUTE)
	if err != nil {
		return err
	}
	defer c.Close()
	q := qdisc{conn: c, link: link}
	if err := q.read(); err != nil {
		return errs.Wrap(err, "list the link's tc filters")
	}
	return do(q)
}

func (q *qdisc) read() error {
	kinds, err := listClsact(q.conn)
	if q.kind = kinds[q.link]; q.kind == "" || err != nil {
		return err
	}
	for _, parent := range []uint32{egress, ingress} {
		all, err := q.conn.Dump(unix.RTM_GETTFILTER, q.header(0, parent, 0))
		if err != nil {
			return err
		}
		for _, body := range all {
			header, a := rawnl.Split(body, sizeofTcmsg)
			f := filter{parent: parent, handle: rawnl.Uint32(header[8:]), chain: rawnl.Uint32(a.Get(unix.TCA_CHAIN)), priority: uint16(rawnl.Uint32(header[16:]) >> 16)}
			if a.Text(unix.TCA_KIND) == "bpf" {
				if f.handle == 0 { // the heading of a priority
					continue
				}
				f.name = a.Text(unix.TCA_OPTIONS, bpfName)
			}
			q.filters = append(q.filters, f)
		}
	}
	return nil
}

// listClsact returns the kinds of the clsact and ingress qdiscs, by link. A link can have only one of the two.
func listClsact(c *rawnl.Conn) (map[int]string, error) {
	all, err := c.Dump(unix.RTM_GETQDISC, make([]byte, sizeofTcmsg))
	kinds := map[int]string{}
	for _, body := range all {
		if header, a := rawnl.Split(body, sizeofTcmsg); rawnl.Uint32(header[12:]) == qdiscParent && rawnl.Uint32(header[8:]) != 0 {
			kinds[int(rawnl.Uint32(header[4:]))] = a.Text(unix.TCA_KIND)
		}
	}
	return kinds, err
}

// header returns a struct tcmsg.
func (q qdisc) header(handle, parent, info uint32) []byte {
	return slices.Concat(rawnl.U32(0), rawnl.U32(uint32(q.link)), rawnl.U32(handle), rawnl.U32(parent), rawnl.U32(info))
}

func (q qdisc) qdiscBody() []byte {
	return rawnl.Attrs{rawnl.Bytes(unix.TCA_KIND, rawnl.CString("clsact"))}.Encode(q.header(qdiscHandle, qdiscParent, 0))
}

func (q qdisc) filterBody(id ebpf.ProgramID, options ...rawnl.Attr) []byte {
	allProtocols := rawnl.Uint32(append(rawnl.BE16(unix.ETH_P_ALL), 0, 0))
	a := rawnl.Attrs{rawnl.Bytes(unix.TCA_KIND, rawnl.CString("bpf")), rawnl.Nested(unix.TCA_OPTIONS, options...)}
	return a.Encode(q.header(ownHandle|uint32(id), egress, priority<<16|allProtocols))
}

// AttachClsact adds prog as a link's first egress filter, under id. purpose becomes part of the filter's name. The error is
// errs.Refused if the link's own setup leaves no room for that.
func AttachClsact(link int, id ebpf.ProgramID, purpose string, prog *ebpf.Program) error {
	return with(link, func(q qdisc) error {
		const create = unix.NLM_F_CREATE | unix.NLM_F_EXCL
		var batch []rawnl.Message // one system call, so that a process that is killed leaves no qdisc without its mark
		name := ownName + purpose
		switch {
		case q.kind == "":
			batch = append(batch, rawnl.Message{Type: unix.RTM_NEWQDISC, Flags: create, Body: q.qdiscBody()})
			name += withQdisc
		case q.kind != "clsact": // it would accept the filter, and run it on the frames that arrive
			return errs.New(errs.Refused, "the link has an %s qdisc, and before Linux 6.6 drover needs a clsact qdisc in its place", q.kind).
				WithNext("put the link's ingress filters on a clsact qdisc, or boot Linux 6.6 or later")
		case q.isOwn():
			name += withQdisc
		}
		_, err := q.conn.Send(append(batch, rawnl.Message{Type: unix.RTM_NEWTFILTER, Flags: create, Body: q.filterBody(id,
			rawnl.Bytes(bpfFD, rawnl.U32(uint32(prog.FD()))), rawnl.Bytes(bpfName, rawnl.CString(name)),
			rawnl.Bytes(bpfFlags, rawnl.U32(directAction)), rawnl.Bytes(bpfGeneralFlags, rawnl.U32(skipHardware)))})...)
		if rejected := (rawnl.Error{}); errors.As(err, &rejected) && len(batch) > 0 && rejected.Index > 0 {
			_ = q.conn.Do(unix.RTM_DELQDISC, 0, q.qdiscBody()) // the filter's error says more
		}
		return q.explain(err)
	})
}

// explain says why the kernel has rejected a filter.
func (q qdisc) explain(err error) error {
	takesPriority := func(f filter) bool { return f.parent == egress && f.chain == 0 && f.priority == priority && !f.isOwn() }
	switch {
	case errors.Is(err, unix.EINVAL) && slices.ContainsFunc(q.filters, takesPriority):
		return errs.New(errs.Refused, "the link has an egress filter of priority %d, which drover needs before Linux 6.6", priority).
			WithNext("give that filter a higher number, or boot Linux 6.6 or later")
	case errors.Is(err, unix.ENOENT):
		return errs.New(errs.Refused, "the kernel has neither tcx (Linux 6.6) nor the modules sch_ingress and cls_bpf").
			WithNext("modprobe -a sch_ingress cls_bpf")
	}
	return errs.Wrap(err, "add a tc filter, in the place of tcx (Linux 6.6)")
}

// detachClsact removes the filter id, if it is there. The qdisc goes with its last filter, if drover has added it.
func detachClsact(link int, id ebpf.ProgramID) error {
	return with(link, func(q qdisc) (err error) {
		switch {
		case !slices.ContainsFunc(q.filters, func(f filter) bool { return f.is(id) }):
		case len(q.filters) == 1 && q.isOwn():
			err = q.conn.Do(unix.RTM_DELQDISC, 0, q.qdiscBody())
		default:
			err = q.conn.Do(unix.RTM_DELTFILTER, 0, q.filterBody(id))
		}
		return errs.Wrap(errs.Except(err, unix.ENODEV), "remove a tc filter")
	})
}

// RunsFirst reports whether the filter id is there, and only drover's run before it. Another's could send a frame past it.
func RunsFirst(link int, id ebpf.ProgramID) (first bool, err error) {
	err = with(link, func(q qdisc) error {
		i := slices.IndexFunc(q.filters, func(f filter) bool { return f.is(id) || f.chain == 0 && !f.isOwn() })
		first = i >= 0 && q.filters[i].isOwn()
		return nil
	})
	return first, err
}

// IsForeign reports whether a link has a clsact or ingress qdisc that is not drover's, or filters that are not.
func IsForeign(link int) (foreign bool, err error) {
	err = with(link, func(q qdisc) error {
		foreign = q.kind != "" && (!q.isOwn() || slices.ContainsFunc(q.filters, func(f filter) bool { return !f.isOwn() }))
		return nil
	})
	return foreign, err
}

// FindClsact returns the filters that were attached for a purpose, by link.
func FindClsact(purpose string) (map[int][]ebpf.ProgramID, error) {
	c, err := rawnl.Dial(unix.NETLINK_ROUTE)
	if err != nil {
		return nil, err
	}
	defer c.Close()
	kinds, err := listClsact(c)
	found := map[int][]ebpf.ProgramID{}
	for link := range kinds {
		err = errors.Join(err, with(link, func(q qdisc) error {
			for _, f := range q.filters {
				if f.isOwn() && strings.TrimSuffix(f.name, withQdisc) == ownName+purpose {
					found[link] = append(found[link], ebpf.ProgramID(f.handle&^ownHandle))
				}
			}
			return nil
		}))
	}
	return found, err
}
