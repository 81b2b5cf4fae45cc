package image

import (
	"path/filepath"
	"slices"
)

// DetachTuns rewrites the images of a dump so that descriptors of the named tun and tap links are restored without a
// link. CRIU attaches them only to links that are in its images.
func DetachTuns(dir string, links []string) error {
	if len(links) == 0 {
		return nil
	}
	const tunFile, tunLink, tunNamespace = 11, 2, 4 // in images/fdinfo.proto and images/tun.proto
	out := imageHead(magicFiles)
	err := eachRecord(dir, filesImage, magicFiles, func(record []byte) error {
		f, ok := parse(record)
		if !ok {
			return bad(filesImage, "its entry cannot be read")
		}
		if tun, ok := f.message(tunFile); ok && slices.Contains(links, tun.text(tunLink)) {
			kind, _ := f.one(1)
			id, _ := f.one(2)
			bare := withNumber(nil, 1, id)
			if ns, has := tun.one(tunNamespace); has {
				bare = withNumber(bare, tunNamespace, ns)
			}
			record = withText(withNumber(withNumber(nil, 1, kind), 2, id), tunFile, string(bare))
		}
		out = withRecord(out, record)
		return nil
	})
	if err != nil {
		return err
	}
	return replace(filepath.Join(dir, filesImage), out)
}
