package snapshot

// This file has all that is known of the manifests of earlier releases; points/legacy.go has the same for the store of
// restore points. Each format has added fields and images, whose absence means that the service had no such thing. So one
// reader serves all, and only the directory of files differs. docs/compatibility.md lists the formats.

const (
	// firstFormat has no copies of files. Its restore leaves the host's files unchanged.
	firstFormat = 1
	// filesFormat is the first in which every checkpoint has the directory points.Files.
	filesFormat = 4
)

// fitsItsFormat reports whether a release can have written the manifest.
func (m Manifest) fitsItsFormat() bool {
	return m.Format > firstFormat || m.Format == firstFormat && len(m.Copies) == 0
}

// lacksFiles reports whether the checkpoint was written without points.Files.
func (m Manifest) lacksFiles() bool { return m.Format < filesFormat && len(m.Copies) == 0 }
