package snapshot

import (
	"context"
	"encoding/base64"
	"errors"
	"index/suffixarray"
	"io/fs"
	"path"
	"regexp"
	"slices"
	"strings"

	"drover/internal/crypto/keyring"
	"drover/worker/barrier"
	"drover/worker/files"
	"drover/worker/files/mirror"
)

// A trial is a restore that is undone just before the tree's first instruction. Its cost does not grow with the workload's
// data: it needs only the files that the restore opens, not the content of the large ones, and none of the memory that a
// filler would bring afterwards. It does not wind an io_uring.
// Whether all of those are intact is for the store's verification to say.

// ErrTried is how the restore of a trial ends if the tree, and those of its set, could have run.
var ErrTried = errors.New("the trial has passed")

// The barriers of a set's trial.
const (
	named barrier.Point = "named" // all have said which files they need
	tried barrier.Point = "tried" // all are rebuilt
)

// OpenForTrial is Open for a Restoration that is a trial.
func OpenForTrial(ctx context.Context, path string, secret keyring.Secret) (*Dir, Manifest, error) {
	dir, m, err := open(ctx, path, secret, true)
	if err != nil {
		return nil, m, err
	}
	own, err := dir.images().indexNames()
	if err == nil { // one member brings a common volume for all
		dir.names, err = barrier.PoolInRestore(ctx, barrier.RestoreMemberOf(ctx), named, own)
	}
	if err != nil {
		dir.Close()
		return nil, m, err
	}
	return dir, m, nil
}

// nameless are the beginnings of the names of images that can be large or many, and that hold no paths.
var nameless = []string{"pages-", "pagemap-", "core-", "mm-", "fdinfo-", "tcp-stream-", "ghost-file-", "pipes-data", "fifo-data", "sk-queues", "ipcns-"}

// encodedPath matches an absolute path that JSON has stored as bytes.
var encodedPath = regexp.MustCompile(`"L[A-Za-z0-9+/]+=*"`)

// indexNames indexes the manifest and the images as one text. Every path that a restore opens is somewhere in it, whichever
// image has it, and in whichever format.
func (d *Dir) indexNames() (*suffixarray.Index, error) {
	entries, err := d.entries()
	if err != nil {
		return nil, err
	}
	var text []byte
	for _, e := range entries {
		isNameless := slices.ContainsFunc(nameless, func(prefix string) bool { return strings.HasPrefix(e.Name(), prefix) })
		if e.Name() != manifestFile && (!isImage(e.Name()) || isNameless || !e.Type().IsRegular()) {
			continue
		}
		content, err := fs.ReadFile(d.root.FS(), e.Name())
		if err != nil {
			return nil, err
		}
		text = append(text, content...)
		for _, quoted := range encodedPath.FindAll(content, -1) {
			decoded, _ := base64.StdEncoding.DecodeString(string(quoted[1 : len(quoted)-1])) // it may be other text
			text = append(text, decoded...)
		}
	}
	return suffixarray.New(text), nil
}

// Needs reports whether the restore needs a file or directory of the point. It does need all, unless it is a trial. Only the
// last name of the path counts, because the tree may know the file under another mount point.
func (d *Dir) Needs(file string) bool {
	name := path.Base(file)
	return d.names == nil || name == "." || slices.ContainsFunc(d.names, func(x *suffixarray.Index) bool { return len(x.Lookup([]byte(name), 1)) > 0 })
}

// source opens what the restore needs of the copy of a volume.
func (d *Dir) source(volume int) (mirror.Volume, error) {
	dir, err := d.openCopy(volume)
	v := mirror.Volume{Number: volume, Dir: dir, Skip: files.Nothing, Key: d.key}
	if d.names != nil && volume != files.Output && !(fileCopy{Volume: volume}).isSharedMemory() { // drover itself reads those
		v.Skip = func(file string) bool { return !d.Needs(file) }
		v.Hollow = volume != files.Root // its programs are compared with the point's
	}
	return v, err
}
