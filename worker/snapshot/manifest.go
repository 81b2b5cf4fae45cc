package snapshot

import (
	"context"
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"drover/engine"
	"drover/engine/criu"
	"drover/internal/crypto/keyring"
	"drover/internal/durable"
	"drover/internal/errs"
	"drover/internal/linux/osfile"
	"drover/internal/model/migration"
	"drover/internal/model/workload"
	workerapi "drover/worker/api"
	"drover/worker/driver"
	"drover/worker/files"
	"drover/worker/files/mirror"
	"drover/worker/files/programs"
	"drover/worker/points"
	"drover/worker/probe"
)

// Files of a checkpoint beside CRIU's images.
const (
	manifestFile = "drover-manifest.json"
	digestFile   = "drover-manifest.sha256"
)

// The formats that this release writes. legacy.go has the earlier ones.
const (
	// format is the newest that a host of protocol.Previous reads.
	format = 7
	// linksFormat is that of a workload that reaches a volume through a symbolic link. Such a host refuses it, because it
	// would not make the link.
	linksFormat = 8
	// localFormat is that of a workload that needs local files of its host, which such a host would not bring.
	localFormat = 9
	// stateFormat is that of a dump with state that such a host would lose: see criu.IsLostOnPrevious.
	stateFormat = 10
)

// Manifest says what a checkpoint holds. A directory is complete when its digest file is there: it is written last.
type Manifest struct {
	Format      int                  `json:"format"`
	Spec        workload.Spec        `json:"spec"`
	Epoch       migration.Epoch      `json:"epoch"`
	Final       migration.FinalState `json:"final_state"`
	Engine      string               `json:"engine"` // CRIU's version
	Made        time.Time            `json:"made"`
	Options     engine.Options       `json:"options"`
	KeepStopped []int                `json:"keep_stopped,omitempty"`
	Files       []imageFile          `json:"files"`
	Copies      []fileCopy           `json:"copies,omitempty"`
	// Unit is the systemd service that the tree was, and Boots says that a boot started that.
	Unit  string `json:"unit,omitempty"`
	Boots bool   `json:"boots,omitempty"`
	// Setup is what its manager needs to run it on a host that does not have it.
	Setup driver.Setup `json:"setup,omitzero"`
	// Attached has its start files and jobs; see package worker/attached.
	Attached json.RawMessage `json:"attached,omitempty"`
	// Local is nil unless local files of its host go with it.
	Local *storedLocal `json:"local,omitempty"`
	// Links are the other paths by which it reaches its volumes. Access says who could reach the volumes.
	Links  []workerapi.VolumeLink `json:"links,omitempty"`
	Access workerapi.VolumeAccess `json:"access,omitzero"`
	// Servers are those of its own host that it has connected to.
	Servers []workerapi.LocalServer `json:"local_servers,omitempty"`
	// Firewall says who could reach it; see package worker/network/firewall.
	Firewall json.RawMessage `json:"firewall,omitempty"`
	// Ports are those that it serves.
	Ports []probe.Port `json:"ports,omitempty"`
	// Programs are what it has mapped or open of its host's programs and libraries.
	Programs []programs.Kept    `json:"programs,omitempty"`
	Image    *storedImage       `json:"image,omitempty"` // of a container
	Contents workerapi.Contents `json:"contents,omitzero"`

	// Point marks a restore point. Its memory is stored separately (package points), and its copies have no digests
	// because they are verified on receipt.
	Point  bool          `json:"point,omitempty"`
	Memory []points.Part `json:"memory,omitempty"`
	// Instant is the same in the points of all workloads that were frozen together. It is zero in other points.
	Instant time.Time `json:"instant,omitzero"`
	// InMemory lists the tmpfs mounts whose files a restore point holds. Other checkpoints have them in CRIU's images.
	InMemory []files.Tmpfs `json:"in_memory,omitempty"`

	// Pids is Dir.NotedPids, if no images tell.
	Pids []int `json:"pids,omitempty"`
	// Staged is nil unless these are only the files for a rehearsal.
	Staged *staged `json:"staged,omitempty"`

	// Unmounted are the volumes that a drill mounts and the images have no mounts for, by their paths in the tree.
	Unmounted []string `json:"-"`
	// FilesOnly says that a restore is to leave the processes out.
	FilesOnly bool `json:"-"`
}

type imageFile struct {
	Name   string `json:"name"`
	Size   int64  `json:"size"`
	SHA256 string `json:"sha256"`
}

// fileCopy describes the copy of one volume or of the output, stored at points.CopyPath.
type fileCopy struct {
	Volume int    `json:"volume"` // index in the spec; -1 is the output
	Inside string `json:"inside"` // where the workload sees it
	Host   string `json:"host"`   // where it was on the checkpoint's host
	Bytes  int64  `json:"bytes"`
	SHA256 string `json:"sha256"` // mirror.Fingerprint
	// File says that the volume is a single file. The copy is a directory with that file and its family.
	File bool `json:"file,omitempty"`
}

const (
	maxManifest = 16 << 20
	maxImages   = 100_000
)

// isImage reports whether a file of the directory belongs to the image; CRIU's logs and statistics do not, they change.
func isImage(name string) bool {
	return name != points.Files && !points.Apart(name) && name != manifestFile && name != digestFile && !strings.HasSuffix(name, ".log") && !strings.HasPrefix(name, "stats-") &&
		!strings.HasPrefix(name, workPrefix)
}

// CloseToOthers makes the directory's entries private to root, because CRIU leaves images readable. It does not
// recurse.
func CloseToOthers(dir *Dir) error {
	entries, err := dir.entries()
	for _, e := range entries {
		mode := fs.FileMode(0o600)
		if e.IsDir() {
			mode = 0o700
		}
		err = errors.Join(err, dir.root.Chmod(e.Name(), mode))
	}
	return err
}

// Seal writes the manifest of all images and copies, flushes them to disk, and checks that the directory is still at
// its path. It returns the manifest's digest and the total size.
func Seal(ctx context.Context, dir *Dir, m Manifest) (digest string, size int64, err error) {
	defer func() {
		if err != nil {
			err = errs.New(errs.KindOf(err), "write to %s: %w", dir.Path(), err).WithNext("%s", errs.NextOf(err))
		}
	}()
	entries, err := dir.entries()
	if err != nil {
		return "", 0, err
	}
	for _, e := range entries {
		if !isImage(e.Name()) {
			continue
		}
		f, err := digestOf(dir.root, e.Name(), true)
		if err != nil {
			return "", 0, err
		}
		if criu.IsLostOnPrevious(e.Name()) {
			m.Format = max(m.Format, stateFormat)
		}
		m.Files = append(m.Files, f)
		size += f.Size
	}
	for _, c := range m.allCopies() {
		if m.Point {
			break
		}
		if c.SHA256, c.Bytes, err = dir.digestOfCopy(ctx, c.Volume); err != nil {
			return "", 0, err
		}
		size += c.Bytes
	}
	for _, k := range m.Programs {
		size += k.Size
	}
	if m.Image != nil {
		size += m.Image.Bytes
	}
	if !m.Point {
		if err := unix.Syncfs(int(dir.File.Fd())); err != nil {
			return "", 0, err
		}
	}
	b, err := json.MarshalIndent(m, "", " ")
	if err != nil {
		return "", 0, err
	}
	sum := sha256.Sum256(b)
	digest = hex.EncodeToString(sum[:])
	if err := durable.ReplaceIn(dir.root, manifestFile, b); err != nil {
		return "", 0, err
	}
	if err := durable.ReplaceIn(dir.root, digestFile, []byte(digest+"\n")); err != nil {
		return "", 0, err
	}
	return digest, size, dir.inPlace()
}

// Open opens a checkpoint, reads its manifest and compares every file with it. A restore point may need the secret by
// which it is encrypted. The caller closes the directory.
func Open(ctx context.Context, path string, secret keyring.Secret) (*Dir, Manifest, error) {
	return open(ctx, path, secret, false)
}

func open(ctx context.Context, path string, secret keyring.Secret, isTrial bool) (*Dir, Manifest, error) {
	dir, err := openDir(path)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return nil, Manifest{}, errs.New(errs.NotFound, "there is no checkpoint in %s: it is not a directory on this host", path).WithNext("give the directory that `drover checkpoint` wrote, and --host where it is")
	case err != nil && !files.Exists(filepath.Join(path, manifestFile)):
		return nil, Manifest{}, errs.New(errs.Refused, "%s is not a checkpoint of drover's: %w", path, err).
			WithNext("give the directory that `drover checkpoint` wrote")
	case err != nil:
		return nil, Manifest{}, notOurs(path, err)
	}
	var m Manifest
	if err = dir.decrypt(ctx, secret, isTrial); err == nil {
		m, err = dir.images().manifest()
	}
	if err == nil {
		err = m.compare(ctx, dir.images())
	}
	if err != nil {
		dir.Close()
		return nil, m, err
	}
	return dir, m, nil
}

// notOurs builds the error for a checkpoint that another user could have written.
func notOurs(path string, err error) error {
	return errs.New(errs.Refused, "checkpoint %s: %w", path, err).
		WithNext("restore from a directory that is root's, with all that is in it, and that nobody else may write; if you know who wrote this one: chown -R root, chmod -R go-w")
}

// ManifestIn reads a checkpoint's manifest.
func ManifestIn(path string) (Manifest, error) {
	dir, err := openDir(path)
	if err != nil {
		return Manifest{}, err
	}
	defer dir.Close()
	return dir.manifest()
}

func (d *Dir) manifest() (Manifest, error) {
	var m Manifest
	b, err := d.readAtMost(manifestFile, maxManifest)
	if errors.Is(err, fs.ErrNotExist) {
		return m, errs.New(errs.Refused, "%s is not a checkpoint of drover's: it has no %s", d.Path(), manifestFile).WithNext("give the directory that `drover checkpoint` wrote")
	}
	if err != nil {
		return m, errs.New(errs.Refused, "checkpoint %s: %w", d.Path(), err)
	}
	want, err := d.readAtMost(digestFile, 1024)
	if err != nil {
		return m, torn(d.Path(), "its writing was not finished")
	}
	sum := sha256.Sum256(b)
	if hex.EncodeToString(sum[:]) != strings.TrimSpace(string(want)) {
		return m, torn(d.Path(), "its manifest has been changed")
	}
	err = json.Unmarshal(b, &m)
	switch {
	case err == nil && m.Format > stateFormat:
		return m, errs.New(errs.Refused, "checkpoint %s has format %d, which this release does not know", d.Path(), m.Format).
			WithNext("restore it on a host with the release that wrote it")
	case err != nil || !m.fitsItsFormat() || len(m.Files) > maxImages || !m.copiesFit():
		return m, torn(d.Path(), "its manifest cannot be read")
	}
	return m, nil
}

// copiesFit reports whether the copies that the manifest lists are of volumes that can have one.
func (m Manifest) copiesFit() bool {
	met := map[int]bool{}
	for _, c := range m.Copies {
		ok := c.Volume == files.Output && m.Spec.Traits().OwnOutput || c.Volume >= 0 && c.Volume < len(m.Spec.Volumes) && !m.Spec.Volumes[c.Volume].Shared
		ok = ok || c.Volume == files.Root && m.Spec.Rootfs != "" || c.ofContainer() && m.Spec.IsContainer() || c.ofSandbox() && m.Options.Seated
		if !ok && !c.isSharedMemory() || met[c.Volume] {
			return false
		}
		met[c.Volume] = true
	}
	return m.Local == nil || m.Local.Volume == files.Local
}

// compare finds files that are missing, changed or foreign, or that another user may still change.
func (m Manifest) compare(ctx context.Context, d *Dir) error {
	dir := d.Path()
	listed := map[string]bool{}
	for _, f := range m.Files {
		if f.Name != filepath.Base(f.Name) || !isImage(f.Name) {
			return torn(dir, "its manifest names "+f.Name)
		}
		listed[f.Name] = true
		got, err := digestOf(d.root, f.Name, false)
		switch {
		case err != nil:
			return torn(dir, f.Name+" is missing")
		case got != f:
			return torn(dir, f.Name+" has been changed")
		}
	}
	entries, err := d.entries()
	if err != nil {
		return err
	}
	for _, e := range entries {
		info, err := e.Info()
		if err == nil {
			err = osfile.CheckOwned(e.Name(), info)
		}
		if err != nil {
			return notOurs(dir, err)
		}
		if isImage(e.Name()) && !listed[e.Name()] || e.Name() == points.Files && m.lacksFiles() {
			return torn(dir, e.Name()+" does not belong to it")
		}
	}
	for _, c := range m.allCopies() {
		if m.Point {
			break
		}
		got, _, err := d.digestOfCopy(ctx, c.Volume)
		switch {
		case ctx.Err() != nil:
			return ctx.Err()
		case err != nil:
			return torn(dir, "the files of "+c.Host+" cannot be read: "+err.Error())
		case got != c.SHA256:
			return torn(dir, "the files of "+c.Host+" have been changed").
				WithNext("restore from another one; if this one was copied, copy it anew with all attributes: rsync -aHAX --numeric-ids, as root")
		}
	}
	if m.Point {
		return nil
	}
	return m.comparePrograms(d)
}

// comparePrograms finds a program or an image of a checkpoint that is missing or changed.
func (m Manifest) comparePrograms(d *Dir) error {
	for _, k := range m.Programs {
		if err := k.Check(d.openProgram); err != nil {
			return torn(d.Path(), "its copy of "+k.Path+" cannot be used: "+err.Error())
		}
	}
	if m.Image == nil {
		return nil
	}
	if err := d.writeImage(m, io.Discard); err != nil {
		return torn(d.Path(), "the container's image cannot be used: "+err.Error())
	}
	return nil
}

// digestOfCopy returns the digest and size of a volume's copy.
func (d *Dir) digestOfCopy(ctx context.Context, volume int) (sum string, bytes int64, err error) {
	dir, err := d.openCopy(volume)
	if err != nil {
		return "", 0, err
	}
	defer dir.Close()
	return mirror.Fingerprint(ctx, mirror.Volume{Dir: dir, Skip: files.Nothing}, mirror.All)
}

func torn(dir, why string) *errs.Error {
	return errs.New(errs.Refused, "checkpoint %s is torn: %s", dir, why).WithNext("restore from another one")
}

// digestOf hashes a regular file in root, and flushes it if sync is set.
func digestOf(root *os.Root, name string, sync bool) (imageFile, error) {
	f, err := root.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return imageFile{}, err
	}
	defer f.Close()
	if info, err := f.Stat(); err != nil || !info.Mode().IsRegular() {
		return imageFile{}, errors.Join(err, errs.New(errs.Refused, "%s is not a regular file", name))
	}
	h := sha256.New()
	n, err := io.Copy(h, f)
	if err == nil && sync {
		err = f.Sync()
	}
	return imageFile{Name: name, Size: n, SHA256: hex.EncodeToString(h.Sum(nil))}, err
}

func (d *Dir) readAtMost(name string, limit int64) ([]byte, error) {
	f, err := d.root.OpenFile(name, os.O_RDONLY|unix.O_NONBLOCK, 0)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	b, err := io.ReadAll(io.LimitReader(f, limit+1))
	if err == nil && int64(len(b)) > limit {
		err = errs.New(errs.Refused, "%s is larger than %d bytes", name, limit)
	}
	return b, err
}

// RestorableBy returns an error if a host with those features cannot restore the checkpoint or restore point.
func (m Manifest) RestorableBy(f engine.Features) error {
	if engine.Older(f.Version, m.Engine) {
		return errs.New(errs.Refused, "%s was saved by CRIU %s, and the CRIU %s of this host cannot restore the images of a newer version",
			m.Spec.Name, m.Engine, f.Version).WithNext("install CRIU %s or later on this host, and repeat the command", m.Engine)
	}
	return f.Fit()
}

// IsOf fails unless it describes the named workload. what names the snapshot.
func (m Manifest) IsOf(name, what string) error {
	if m.Spec.Name != name {
		return errs.New(errs.Invalid, "%s is of service %s, not %s", what, m.Spec.Name, name)
	}
	return nil
}

// HasRoot reports whether it has a copy of the tree's root file system.
func (m Manifest) HasRoot() bool {
	return slices.ContainsFunc(m.Copies, func(c fileCopy) bool { return c.Volume == files.Root })
}
