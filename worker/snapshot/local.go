package snapshot

import (
	"context"
	"encoding/json"

	"drover/worker/files"
	"drover/worker/files/mirror"
)

// storedLocal describes the copy of the host's local files. It is not among Manifest.Copies, so that a host of
// protocol.Previous can restore a workload that needs none of them.
type storedLocal struct {
	fileCopy
	Outline json.RawMessage `json:"outline"` // a local.Outline
}

// sortLocal settles which local files the next passes have.
func (c *saver) sortLocal(ctx context.Context) error {
	if c.Local == nil {
		return nil
	}
	return c.Local.Sort(ctx, c.Record)
}

// describeLocal adds the local files of the last pass to a manifest.
func (c *saver) describeLocal(m *Manifest) error {
	if c.Local == nil {
		return nil
	}
	outline, isNeeded, err := c.Local.Stored()
	dir := c.Local.Listed()
	m.Local = &storedLocal{fileCopy{Volume: files.Local, Inside: dir.Inside, Host: dir.Host}, outline}
	if isNeeded {
		m.Format = localFormat
	}
	return err
}

// allCopies returns the copies of the workload's directories, and that of the local files.
func (m *Manifest) allCopies() (all []*fileCopy) {
	if m.Local != nil {
		all = append(all, &m.Local.fileCopy)
	}
	for i := range m.Copies {
		all = append(all, &m.Copies[i])
	}
	return all
}

// LocalOutline returns the local.Outline of the local files, or nil if it has none.
func (m Manifest) LocalOutline() []byte {
	if m.Local == nil {
		return nil
	}
	return m.Local.Outline
}

// OpenLocal opens the copy of the local files.
func (d *Dir) OpenLocal() (mirror.Volume, error) {
	return d.source(files.Local)
}
