package snapshot

import (
	"bufio"
	"bytes"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"fmt"
	"io"
	"slices"

	"drover/internal/errs"
	workerapi "drover/worker/api"
	"drover/worker/driver"
	"drover/worker/files"
	"drover/worker/files/mirror"
)

// storedImage describes a container's image in a checkpoint. Its size is not known beforehand, so it is kept in pieces.
type storedImage struct {
	Pieces int    `json:"pieces"`
	Bytes  int64  `json:"bytes"`
	SHA256 string `json:"sha256"`
}

const imagePiece = 8 << 20

func pieceName(n int) string { return fmt.Sprintf("%06d", n) }

// pieces writes a storedImage. Each call of Write makes a piece.
type pieces struct {
	storedImage
	out *mirror.Steps
}

func (p *pieces) Write(b []byte) (int, error) {
	if err := p.out.Copy(pieceName(p.Pieces), int64(len(b)), bytes.NewReader(b)); err != nil {
		return 0, err
	}
	p.Pieces, p.Bytes = p.Pieces+1, p.Bytes+int64(len(b))
	return len(b), nil
}

// sendImage sends the image of the tree's container, unless it has done so before.
func (c *saver) sendImage(ctx context.Context, out io.Writer) error {
	if c.whole.image != nil {
		return nil
	}
	steps, err := mirror.NewSteps(out, files.Image)
	if err != nil {
		return err
	}
	p := &pieces{out: steps}
	sum := sha256.New()
	buffer := bufio.NewWriterSize(p, imagePiece)
	if err = c.Driver.Storer.SaveImage(ctx, c.Record, c.whole.setup, io.MultiWriter(buffer, sum)); err == nil {
		err = buffer.Flush()
	}
	if err != nil {
		return errs.Wrap(err, "save its image")
	}
	p.SHA256 = hex.EncodeToString(sum.Sum(nil))
	c.whole.image = &p.storedImage
	return steps.End()
}

// writeImage writes the container's image that m describes, and fails at its end if it is not what was stored.
func (d *Dir) writeImage(m Manifest, to io.Writer) error {
	if m.Image == nil {
		return errs.New(errs.Invalid, "it has no image")
	}
	sum := sha256.New()
	for n := range m.Image.Pieces {
		piece, err := d.openPart(files.Image, pieceName(n))
		if err != nil {
			return err
		}
		_, err = io.Copy(io.MultiWriter(to, sum), piece)
		piece.Close()
		if err != nil {
			return err
		}
	}
	switch {
	case hex.EncodeToString(sum.Sum(nil)) == m.Image.SHA256:
		return nil
	case m.Point:
		return workerapi.Damaged("the container's image has changed")
	}
	return errs.New(errs.Refused, "its content has changed")
}

// Stored returns what the tree's driver reads of a checkpoint with that manifest.
func (d *Dir) Stored(m Manifest) driver.Stored {
	return driver.Stored{
		Setup: m.Setup, Unit: m.Unit, FilesOnly: m.FilesOnly,
		Has: func(number int) bool {
			return slices.ContainsFunc(m.Copies, func(c fileCopy) bool { return c.Volume == number })
		},
		Image: func(to io.Writer) error { return d.writeImage(m, to) },
		Fill:  func(ctx context.Context, into files.List) error { return d.fill(ctx, m, into) },
	}
}

// fill implements driver.Stored.Fill.
func (d *Dir) fill(ctx context.Context, m Manifest, into files.List) error {
	var all []mirror.Volume
	defer func() { files.CloseAll(all) }()
	for _, to := range into {
		if !slices.ContainsFunc(m.Copies, func(c fileCopy) bool { return c.Volume == to.Number }) {
			continue
		}
		v, err := d.source(to.Number)
		if err != nil {
			return err
		}
		all = append(all, v)
	}
	to := &files.Receiver{Workload: m.Spec.Name, List: into}
	return files.CopyOnce(ctx, all, func(in io.Reader) error { return to.Update(ctx, in) })
}

// ofManager reports whether the copy is a part of a container, a sandbox or the host, which its driver puts in place.
func (c fileCopy) ofManager() bool { return c.ofContainer() || c.ofSandbox() || c.isSharedMemory() }

func (c fileCopy) ofContainer() bool { return c.Volume == files.Layer || c.Volume == files.Log }
func (c fileCopy) isSharedMemory() bool {
	return c.Volume == files.HostShm || c.Volume == files.HostTmp
}
func (c fileCopy) ofSandbox() bool { return c.Volume == files.Tmp || c.Volume == files.VarTmp }
