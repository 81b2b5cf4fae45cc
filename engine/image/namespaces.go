package image

import (
	"encoding/binary"
	"errors"
	"fmt"
	"path/filepath"

	"google.golang.org/protobuf/encoding/protowire"
)

// More of CRIU's magic numbers (criu/include/magic.h).
const (
	magicUTS = 0x54473203
	magicIPC = 0x53115007
)

// MessageQueues names drover's own image of a tree's POSIX message queues. A tree without any has none.
const MessageQueues = "drover-queues.img"

// Fields of a task_kobj_ids_entry (images/core.proto).
const (
	idOfIPC = 7
	idOfUTS = 8
)

// Namespaces holds the content of a tree's UTS and IPC namespaces, without System V objects.
type Namespaces struct {
	Node, Domain string
	IPC          []IPCSetting
}

// IPCSetting is a field of an ipc_var_entry (images/ipc-var.proto).
type IPCSetting struct {
	Field int32
	Value uint64
}

// AddNamespaces adds a tree's UTS and IPC namespaces to the images of a CRIU that ran inside them. Such a CRIU omits
// them as its own, so a restore would leave the tree in the restoring CRIU's namespaces.
func AddNamespaces(dir string, n Namespaces) error {
	uts, ipc, err := partFromRoot(dir)
	if err != nil {
		return err
	}
	names := protowire.AppendString(protowire.AppendTag(nil, 1, protowire.BytesType), n.Node)
	names = protowire.AppendString(protowire.AppendTag(names, 2, protowire.BytesType), n.Domain)
	var settings []byte
	for _, s := range n.IPC {
		settings = protowire.AppendVarint(protowire.AppendTag(settings, protowire.Number(s.Field), protowire.VarintType), s.Value)
	}
	// CRIU writes no images for System V IPC objects if there are none.
	return errors.Join(
		replace(filepath.Join(dir, fmt.Sprintf("utsns-%d.img", uts)), single(magicUTS, names)),
		replace(filepath.Join(dir, fmt.Sprintf("ipcns-var-%d.img", ipc)), single(magicIPC, settings)),
	)
}

// single returns an image that has one record.
func single(magic uint32, record []byte) (content []byte) {
	for _, word := range []uint32{magicCommon, magic, uint32(len(record))} {
		content = binary.LittleEndian.AppendUint32(content, word)
	}
	return append(content, record...)
}

// partFromRoot rewrites the inventory as if CRIU had run in UTS and IPC namespaces other than the tree's. It returns
// the ids of the tree's.
func partFromRoot(dir string) (uts, ipc uint64, err error) {
	const name, rootIDs = "inventory.img", 3
	var content []byte
	err = eachRecord(dir, name, magicInventory, func(b []byte) error {
		entry, _ := parse(b)
		ids, ok := entry.message(rootIDs)
		if !ok {
			return bad(name, "it does not record CRIU's own namespaces")
		}
		uts, _ = ids.one(idOfUTS)
		ipc, _ = ids.one(idOfIPC)
		if uts == 0 || ipc == 0 {
			return bad(name, "it does not record CRIU's own UTS and IPC namespaces")
		}
		record, err := withOtherIDs(b, rootIDs, uts+ipc, idOfIPC, idOfUTS) // a new id, since both are above 0
		content = append(binary.LittleEndian.AppendUint32(content, uint32(len(record))), record...)
		return err
	})
	if err != nil {
		return 0, 0, err
	}
	head := binary.LittleEndian.AppendUint32(nil, magicInventory)
	return uts, ipc, replace(filepath.Join(dir, name), append(head, content...))
}

// withOtherIDs returns an inventory entry in which the given field has id for these kinds of namespace.
func withOtherIDs(entry []byte, field protowire.Number, id uint64, kinds ...protowire.Number) (out []byte, err error) {
	for len(entry) > 0 {
		num, typ, n := protowire.ConsumeField(entry)
		if n < 0 {
			return nil, bad("inventory.img", "its entry cannot be read")
		}
		whole := entry[:n]
		entry = entry[n:]
		if num != field || typ != protowire.BytesType {
			out = append(out, whole...)
			continue
		}
		_, _, tag := protowire.ConsumeTag(whole)
		ids, _ := protowire.ConsumeBytes(whole[tag:])
		ids = ids[:len(ids):len(ids)]
		for _, kind := range kinds { // the last value of a field counts
			ids = protowire.AppendVarint(protowire.AppendTag(ids, kind, protowire.VarintType), id)
		}
		out = protowire.AppendBytes(protowire.AppendTag(out, field, protowire.BytesType), ids)
	}
	return out, nil
}
