package snapshot

import (
	"context"
	"io"

	"drover/engine/image"
	"drover/worker/files"
	"drover/worker/points"
)

// pointSink is where the capture of a restore point goes: into the stream of changes for the hosts that keep it. It implements
// capture.MemorySink. The memory is one file there, and CRIU's images, which say where each page belongs, are sent as they are.
type pointSink struct {
	out    io.Writer // a spill in the rounds, and held in the freeze
	held   *spool
	memory *points.Memory
}

func (k *pointSink) Files(_ context.Context, dirs files.List, write func(io.Writer) error) error {
	if len(dirs) == 0 {
		return nil
	}
	return write(k.out)
}

func (k *pointSink) BeginPages() error            { return k.memory.Begin(k.out) }
func (k *pointSink) EndPages([]image.Space) error { return k.memory.End() } // trim drops what is gone

func (k *pointSink) Pages(s image.Space, addr uint64, data []byte) error {
	return k.memory.Put(s, addr, data)
}

func (k *pointSink) MapRead(s image.Space, addr uint64, _ uint32, data []byte) error {
	return k.memory.Put(s, addr, data)
}

func (*pointSink) MapSpace(image.Space) error                             { return nil }
func (*pointSink) MapUnchanged(image.Space, uint64, uint32, uint64) error { return nil }
func (*pointSink) MapDumped(image.Space, image.Entry, io.Reader) error    { return nil }

// trim drops from the copies the memory that the tree no longer has. Pages that CRIU dumped itself, such as locked
// memory, are kept, because the next dump may omit them.
func (k *pointSink) trim(images string, out io.Writer) error {
	has, err := pageRanges(images)
	if err != nil {
		return err
	}
	if err := k.memory.Begin(out); err != nil {
		return err
	}
	if err := k.memory.Trim(has); err != nil {
		return err
	}
	return k.memory.End()
}

// pageRanges returns the ranges of pages that the dump in a directory lists.
func pageRanges(images string) (map[image.Space][]image.Entry, error) {
	spaces, err := image.Spaces(images)
	if err != nil {
		return nil, err
	}
	all := map[image.Space][]image.Entry{}
	for _, s := range spaces {
		_, entries, err := image.ReadPagemap(images, s)
		if err != nil {
			return nil, err
		}
		if len(entries) > 0 {
			all[s] = entries
		}
	}
	return all, nil
}
