package points

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"

	"golang.org/x/sys/unix"

	"drover/engine/image"
	"drover/worker/files/mirror"
)

// sendImages writes every file in dir to out as a point's images, with send, and returns their names. gone lists the
// previous point's names; those that no longer exist are dropped.
func sendImages(out io.Writer, dir string, gone []string, send func(*mirror.Steps, string) error) (names []string, err error) {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return nil, err
	}
	steps, err := mirror.NewSteps(out, images)
	if err != nil {
		return nil, err
	}
	here := map[string]bool{}
	for _, e := range entries {
		here[e.Name()] = true
		names = append(names, e.Name())
		if err := send(steps, filepath.Join(dir, e.Name())); err != nil {
			return nil, fmt.Errorf("send image: %w", err)
		}
	}
	for _, name := range gone {
		if !here[name] {
			if err := steps.Drop(name); err != nil {
				return nil, err
			}
		}
	}
	return names, steps.End()
}

func sendFile(steps *mirror.Steps, path string) error {
	f, err := os.Open(path)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	return steps.Copy(filepath.Base(path), info.Size(), f)
}

// Assemble combines a point's images in dir with its memory into restorable images in out, which must have none yet.
// With lazily it omits the pages that Index lists.
func (k Kept) Assemble(dir, out string, lazily bool) error {
	return k.AssembleContext(context.Background(), dir, out, lazily)
}

// AssembleContext is Assemble until ctx is done.
func (k Kept) AssembleContext(ctx context.Context, dir, out string, lazily bool) error {
	entries, err := os.ReadDir(dir)
	if err != nil {
		return err
	}
	for _, e := range entries {
		name := e.Name()
		if !e.Type().IsRegular() || filepath.Ext(name) != ".img" || strings.HasPrefix(name, "pagemap-") || strings.HasPrefix(name, "pages-") {
			continue
		}
		if err := copyFile(filepath.Join(dir, name), filepath.Join(out, name)); err != nil {
			return err
		}
	}
	spaces, err := image.Spaces(dir)
	if err != nil {
		return err
	}
	memory, err := openMemory(k)
	if err != nil {
		return err
	}
	defer memory.close()
	for i, s := range spaces {
		if err := assemble(ctx, dir, out, s, uint32(i+1), memory, lazily); err != nil {
			return fmt.Errorf("put the memory of %s into its images: %w", s, err)
		}
	}
	return nil
}

// assemble writes the images of one space: pages that CRIU has written come from its images, those that it has left out
// from the memory.
func assemble(ctx context.Context, dir, out string, s image.Space, number uint32, memory *reader, lazily bool) (err error) {
	id, entries, err := image.ReadPagemap(dir, s)
	if err != nil {
		return err
	}
	written, err := os.Open(filepath.Join(dir, image.PagesName(id)))
	if err != nil {
		return err
	}
	defer written.Close()
	w, err := image.NewPagemapWriter(out, s, number)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, w.Close()) }()
	buf := make([]byte, 1<<20)
	for _, e := range entries {
		if lazily && deferred(s, e) {
			if err := w.Hole(e.Addr, image.PELazy, e.Pages); err != nil {
				return err
			}
			continue
		}
		read := func(addr uint64, b []byte) error { return memory.read(s, addr, b) }
		switch {
		case e.Flags&image.PEPresent != 0:
			read = func(_ uint64, b []byte) error { _, err := io.ReadFull(written, b); return err }
		case e.Flags&image.PELazy == 0:
			return fmt.Errorf("page %#x has the flags %#x: it is nowhere", e.Addr, e.Flags)
		}
		for addr := e.Addr; addr < e.End(); {
			b := buf[:min(uint64(len(buf))-addr%uint64(len(buf)), e.End()-addr)] // which never leaves a part
			if err := cmp.Or(read(addr, b), ctx.Err()); err != nil {
				return err
			}
			if err := w.Run(addr, e.Flags&^image.PELazy|image.PEPresent, b); err != nil {
				return err
			}
			addr += uint64(len(b))
		}
	}
	return nil
}

func copyFile(from, to string) error {
	in, err := os.Open(from)
	if err != nil {
		return err
	}
	defer in.Close()
	out, err := os.OpenFile(to, os.O_CREATE|os.O_EXCL|os.O_WRONLY|unix.O_NOFOLLOW, 0o600)
	if err != nil {
		return err
	}
	_, err = io.Copy(out, in)
	return errors.Join(err, out.Close())
}
