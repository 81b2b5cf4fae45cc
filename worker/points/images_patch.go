package points

import (
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"drover/engine/image"
	"drover/internal/crypto/blocksum"
	"drover/worker/files/mirror"
)

// ImageSender sends the images of one point after another. Of CRIU's files of pages it sends only the pages that differ
// from the previous point's. Most are the relocated pages of libraries, which every process has and none changes. The zero
// value has sent nothing. After an error it is unusable.
type ImageSender struct {
	names   []string
	digests *blocksum.Summer
	sums    map[string][]blocksum.Sum // of the pages that the copies have, by path
}

// HasSent reports whether the images of a point have been sent.
func (s *ImageSender) HasSent() bool { return s.names != nil }

// Send writes to out what turns the previous point's images into those in dir.
func (s *ImageSender) Send(out io.Writer, dir string) (err error) {
	if s.digests == nil {
		s.digests = blocksum.New(blocksum.Best(), blocksum.NewKey())
	}
	before, buf := s.sums, make([]byte, 64*image.PageSize)
	s.sums = map[string][]blocksum.Sum{}
	s.names, err = sendImages(out, dir, s.names, func(steps *mirror.Steps, path string) (err error) {
		if !strings.HasPrefix(filepath.Base(path), "pages-") {
			return sendFile(steps, path)
		}
		s.sums[path], err = s.patch(steps, path, before[path], buf)
		return err
	})
	return err
}

// patch sends the pages of a file whose sums are not those in had, and returns the sums of all.
func (s *ImageSender) patch(steps *mirror.Steps, path string, had []blocksum.Sum, buf []byte) (sums []blocksum.Sum, err error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return nil, err
	}
	if err := steps.File(filepath.Base(path), info.Size(), had == nil); err != nil {
		return nil, err
	}
	for at := int64(0); at < info.Size(); at += int64(len(buf)) {
		b, first := buf[:min(int64(len(buf)), info.Size()-at)], len(sums)
		if _, err := io.ReadFull(f, b); err != nil {
			return nil, err
		}
		for page := range slices.Chunk(b, image.PageSize) {
			sums = append(sums, s.digests.Sum(page))
		}
		if err := sendDiffering(steps, at, b, sums[first:], had[min(first, len(had)):]); err != nil {
			return nil, err
		}
	}
	return sums, nil
}

// sendDiffering sends the runs of pages in data whose sums are not those in had. data belongs at the offset at.
func sendDiffering(steps *mirror.Steps, at int64, data []byte, sums, had []blocksum.Sum) error {
	for i := 0; i < len(sums); i++ {
		from := i * image.PageSize
		for i < len(sums) && (i >= len(had) || sums[i] != had[i]) {
			i++
		}
		if run := data[from:min(i*image.PageSize, len(data))]; len(run) > 0 {
			if err := steps.Data(at+int64(from), run); err != nil {
				return err
			}
		}
	}
	return nil
}
