package snapshot

import (
	"bufio"
	"context"
	"encoding/json"
	"errors"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"time"

	"drover/engine/image"
	"drover/internal/errs"
	"drover/internal/model/migration"
	"drover/worker/capture"
	"drover/worker/files"
	"drover/worker/files/mirror"
	"drover/worker/files/volumes"
	"drover/worker/points"
)

// A rehearsal starts a workload afresh on a copy of its files. They come from a restore point, or, before a move, straight from
// the running workload. The host that is to rehearse stages those in the form of a point without processes.

// Each part of the stream of SendFiles begins with one of these bytes.
const (
	passFollows     = 'p'
	manifestFollows = 'm' // it is the last
)

// SendFiles writes a running tree's files to out, for StageFiles. It does not pause the tree, so the copy is of one instant only
// if a pass is over before the next write. ports are the TCP ports on which the tree listens.
func SendFiles(ctx context.Context, s Subject, ports []int, out io.Writer) error {
	c := &saver{Subject: s}
	c.Capture = capture.New(c.captureSubject(), rehearsalSink{out})
	defer c.close()
	if err := errors.Join(c.describePaths(ctx), c.sortLocal(ctx)); err != nil {
		return err
	}
	if err := c.Capture.Rounds(ctx, &rehearsalRounds{}); err != nil {
		return err
	}
	r := c.Record
	m := Manifest{
		Format: localFormat, Spec: r.Spec, Epoch: r.Epoch, Final: migration.Running, Made: time.Now().UTC(), Point: true,
		Unit: r.Service.Name, Links: c.whole.links, Copies: c.copiesOfFiles(), Staged: &staged{Ports: ports}, Pids: notedPids(r),
	}
	m.Copies = slices.DeleteFunc(m.Copies, fileCopy.ofManager) // a start makes those anew
	var err error
	if m.Attached, err = c.Attached(ctx); err != nil {
		return err
	}
	if err := c.describeLocal(&m); err != nil {
		return err
	}
	if _, err := out.Write([]byte{manifestFollows}); err != nil {
		return err
	}
	return json.NewEncoder(out).Encode(m)
}

// rehearsalSink is where the capture of SendFiles goes.
type rehearsalSink struct{ out io.Writer }

func (k rehearsalSink) Files(_ context.Context, dirs files.List, write func(io.Writer) error) error {
	if len(dirs) == 0 {
		return nil
	}
	if _, err := k.out.Write([]byte{passFollows}); err != nil {
		return err
	}
	return write(k.out)
}

// rehearsalRounds is its capture.Schedule, which ends with a short round.
type rehearsalRounds struct{ made int }

func (*rehearsalRounds) BeforeRound(context.Context) (capture.RoundOptions, error) {
	return capture.RoundOptions{Files: capture.AllFilesAsLast}, nil
}

func (s *rehearsalRounds) AfterRound(_ context.Context, r capture.Round) (again bool, _ error) {
	s.made++
	return s.made < minRounds || s.made < maxRounds && r.Took >= shortRound, nil
}

// staged marks the manifest of StageFiles.
type staged struct {
	Ports []int `json:"ports,omitempty"`
}

// StageFiles stores what SendFiles has written in the new directory path. One rehearsal may use it, and changes it.
func StageFiles(ctx context.Context, stream io.Reader, path string) error {
	dir, err := NewDir(path)
	if err != nil {
		return err
	}
	defer dir.Close()
	in := bufio.NewReaderSize(stream, 64<<10) // with a smaller one, mirror.Apply would read ahead
	for {
		part, err := in.ReadByte()
		if err != nil {
			return err
		}
		if part == manifestFollows {
			break
		}
		if err := mirror.Apply(ctx, in, dir.openNewCopy); err != nil {
			return err
		}
	}
	var m Manifest
	if err := json.NewDecoder(io.LimitReader(in, maxManifest)).Decode(&m); err != nil {
		return err
	}
	_, _, err = Seal(ctx, dir, m)
	return err
}

// openNewCopy opens the copy of a volume, which it makes if need be.
func (d *Dir) openNewCopy(c mirror.Copy) (mirror.Volume, error) {
	if err := d.root.MkdirAll(points.CopyPath(c.Number), 0o700); err != nil {
		return mirror.Volume{}, err
	}
	return d.source(c.Number)
}

// Ports returns the TCP ports on which the stored tree listened.
func (d *Dir) Ports(m Manifest) ([]int, error) {
	if m.Staged != nil {
		return m.Staged.Ports, nil
	}
	listeners, err := image.Listeners(files.Through(d.images().File))
	var ports []int
	for _, l := range listeners {
		ports = append(ports, int(l.Port()))
	}
	return ports, err
}

// Volumes returns throw-away copies of the stored volumes: where each file or directory is, by its path on the tree's host. It
// makes them in the new directory spare, unless they are staged. skip selects volumes to leave out.
func (d *Dir) Volumes(ctx context.Context, m Manifest, spare string, skip func(path string) bool) (map[string]string, error) {
	all := map[string]string{}
	disks := map[uint64]int64{}
	for _, c := range m.Copies {
		if c.Volume < 0 || c.Volume >= len(m.Spec.Volumes) || skip(c.Host) {
			continue
		}
		at := filepath.Join(d.Path(), points.CopyPath(c.Volume))
		if m.Staged == nil {
			at = filepath.Join(spare, strconv.Itoa(c.Volume))
			if err := d.unpack(ctx, c, at, disks); err != nil {
				return nil, errs.Wrap(err, "copy volume %s", c.Host)
			}
		}
		if !c.File {
			all[c.Host] = at
			continue
		}
		for _, file := range volumes.Members(filepath.Join(at, filepath.Base(c.Host))) {
			all[filepath.Join(filepath.Dir(c.Host), filepath.Base(file))] = file
		}
	}
	return all, nil
}

// unpack fills the new directory to from a copy. disks is as for takeSpace.
func (d *Dir) unpack(ctx context.Context, c fileCopy, to string, disks map[uint64]int64) error {
	if err := errors.Join(takeSpace(disks, to, c.Bytes), os.MkdirAll(to, 0o700)); err != nil {
		return err
	}
	from, err := d.source(c.Volume)
	if err != nil {
		return err
	}
	defer from.Dir.Close()
	return files.Unpack(ctx, []mirror.Volume{from}, func(mirror.Copy) (mirror.Volume, error) { return files.Dir{Host: to}.OpenCopy() })
}
