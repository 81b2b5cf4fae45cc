package points

import (
	"fmt"
	"os"
	"path/filepath"

	"drover/internal/crypto/atrest"
	"drover/internal/errs"
	"drover/worker/files/mirror"
)

// Special volume numbers in a point's stream. The tree's own volumes count from 0.
const (
	Output = -1
	Tmpfs  = -2 // the tree's first tmpfs; further ones count down
	memory = -1000
	images = -1001
	whole  = -1002 // all of a point's directory but what the store notes
)

// Names in the directory of a point. CRIU's images and the manifest lie beside them.
const (
	Files     = "files" // has the tree's files
	memoryDir = "memory"
	stateFile = "point.json"
	stateTwin = stateFile + ".copy" // has the same
	keyFile   = "key-id"            // says by which key the content is encrypted; there is none if it is plain
	// wrappedFile has the point's keys for the holder of the recovery key.
	wrappedFile = "key.age"
)

// Apart reports whether a name in a point's directory is specific to restore points: the memory, or the store's own
// files.
func Apart(name string) bool {
	return name == memoryDir || isState(name) || name == keyFile || name == wrappedFile
}

// CopyPath returns the path of a volume's files within a point's directory.
func CopyPath(volume int) string {
	if volume == Output {
		return filepath.Join(Files, "output")
	}
	if volume <= Tmpfs {
		return filepath.Join(Files, fmt.Sprintf("tmpfs-%d", Tmpfs-volume))
	}
	return filepath.Join(Files, fmt.Sprintf("volume-%d", volume))
}

// openPart opens the directory that a volume of the stream is in, below that of a point with that key.
func openPart(root *os.Root, volume int, key *atrest.Key) (v mirror.Volume, err error) {
	v = mirror.Volume{Number: volume, Skip: func(string) bool { return false }, Key: key}
	name := "."
	switch {
	case volume == whole:
		v.Skip = isState
	case volume == images:
		v.Skip = func(path string) bool { return path == Files || Apart(path) }
	case volume == memory:
		name = memoryDir
	case volume > memory:
		name = CopyPath(volume)
	default:
		return v, errs.New(errs.Invalid, "a point has no part %d", volume)
	}
	if err := root.MkdirAll(name, 0o700); err != nil {
		return v, err
	}
	v.At = name
	v.Dir, err = root.Open(name)
	return v, err
}
