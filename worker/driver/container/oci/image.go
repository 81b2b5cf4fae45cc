package oci

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"os"
	"runtime"
	"slices"
	"strings"

	"github.com/opencontainers/go-digest"
	v1 "github.com/opencontainers/image-spec/specs-go/v1"

	"drover/internal/errs"
)

// Bounds of an image's description.
const (
	maxJSON    = 4 << 20
	maxLayers  = 256
	maxMembers = 100_000 // of an archive
	maxNested  = 4       // indexes
)

// Limits bound what all layers of an image may hold together.
type Limits struct {
	Bytes int64
	Names int
}

// take counts a name with so many bytes.
func (l *Limits) take(bytes int64) error {
	if l.Names--; l.Names < 0 {
		return errs.New(errs.Refused, "it has too many files").WithNext("leave data out of the image, and use a volume")
	}
	if bytes > l.Bytes {
		return errs.New(errs.Refused, "there is no room for it").WithNext("free some in the worker's state directory")
	}
	l.Bytes -= bytes
	return nil
}

// Unpack unpacks an image into root, which must be empty and private, and returns the image's configuration. After an
// error the caller removes the directory.
func Unpack(ctx context.Context, s Source, root string, most Limits) (v1.ImageConfig, error) {
	config, err := unpack(ctx, s, root, &most)
	if err = cmp.Or(ctx.Err(), err); err != nil {
		return v1.ImageConfig{}, errs.New(errs.KindOf(err), "unpack image %s: %w", s.Path, err)
	}
	return config.Config, nil
}

func unpack(ctx context.Context, s Source, root string, left *Limits) (config v1.Image, err error) {
	l := &layout{dir: s.Path}
	defer l.close()
	if info, err := os.Stat(s.Path); err != nil || !info.IsDir() {
		if err := l.readArchive(ctx, s.Path, root, left); err != nil {
			return config, err
		}
	}
	m, err := l.manifest(ctx, s.Tag)
	if err == nil {
		err = l.decode(ctx, m.Config, &config)
	}
	switch {
	case err != nil:
		return config, err
	case !runsHere(&config.Platform):
		return config, errs.New(errs.Invalid, "it is for %s/%s, and this host is linux/%s", config.OS, config.Architecture,
			runtime.GOARCH).WithNext("get the image for this platform")
	case len(m.Layers) > maxLayers:
		return config, invalid("it has %d layers, more than %d", len(m.Layers), maxLayers)
	case len(m.Layers) != len(config.RootFS.DiffIDs):
		return config, invalid("it has %d layers, and its configuration lists %d", len(m.Layers), len(config.RootFS.DiffIDs))
	}
	if err := os.Chmod(root, 0o755); err != nil { //nolint:gosec // every user of the tree passes through its root
		return config, err
	}
	for i, d := range m.Layers {
		err := l.read(ctx, d, func(r io.Reader) error { return unpackLayer(ctx, r, config.RootFS.DiffIDs[i], root, left) })
		if err != nil {
			return config, errs.New(errs.KindOf(err), "layer %d: %w", i+1, err)
		}
	}
	return config, nil
}

// unpackLayer applies a layer whose archive must have that digest.
func unpackLayer(ctx context.Context, blob io.Reader, want digest.Digest, root string, left *Limits) error {
	if err := want.Validate(); err != nil {
		return invalid("digest %q: %w", want, err)
	}
	plain, _, err := expand(ctx, blob)
	if err != nil {
		return err
	}
	defer plain.Close()
	check := want.Verifier()
	r := io.TeeReader(interruptible{ctx, plain}, check)
	if err := applyLayer(r, root, left); err != nil {
		return err
	}
	const maxPadding = 16 << 20
	if _, err := io.Copy(io.Discard, io.LimitReader(r, maxPadding)); err != nil || !check.Verified() {
		return invalid("its content does not have the digest %s, which the image's configuration lists", want)
	}
	return nil
}

// manifest returns the manifest of the image with the tag, for this host's platform.
func (l *layout) manifest(ctx context.Context, tag string) (m v1.Manifest, err error) {
	r, err := l.open(v1.ImageIndexFile)
	if err != nil {
		return m, invalid("it is no OCI image: %s: %w", v1.ImageIndexFile, err)
	}
	var index v1.Index
	if err := decodeJSON(r, v1.ImageIndexFile, &index); err != nil {
		return m, err
	}
	listed, err := tagged(index.Manifests, tag)
	if err != nil {
		return m, err
	}
	for range maxNested {
		i := slices.IndexFunc(listed, func(d v1.Descriptor) bool { return runsHere(d.Platform) })
		if i < 0 {
			return m, invalid("it has no image for linux/%s", runtime.GOARCH)
		}
		var either struct {
			v1.Manifest
			Manifests []v1.Descriptor `json:"manifests"`
		}
		if err := l.decode(ctx, listed[i], &either); err != nil || either.Manifests == nil {
			return either.Manifest, err
		}
		listed = either.Manifests
	}
	return m, invalid("it has more than %d indexes within each other", maxNested)
}

// tagged returns the entries of a layout's index that a tag chooses. It does not guess between several images.
func tagged(all []v1.Descriptor, tag string) (chosen []v1.Descriptor, err error) {
	var tags []string
	for _, d := range all {
		if !runsHere(d.Platform) {
			continue
		}
		name, full := d.Annotations[v1.AnnotationRefName], d.Annotations["io.containerd.image.name"]
		tags = append(tags, cmp.Or(full, name, d.Digest.String()))
		if tag == "" || tag == name || tag == full || tag == d.Digest.String() || strings.HasSuffix(name, ":"+tag) {
			chosen = append(chosen, d)
		}
	}
	const next = "choose one with --rootfs PATH:TAG"
	has := strings.Join(tags[:min(len(tags), 10)], ", ")
	switch {
	case len(chosen) == 0 && len(tags) > 0:
		return nil, errs.New(errs.NotFound, "it has no tag %q, but %s", tag, has).WithNext(next)
	case slices.ContainsFunc(chosen, func(d v1.Descriptor) bool { return d.Digest != chosen[0].Digest }):
		return nil, errs.New(errs.Invalid, "it has several images: %s", has).WithNext(next)
	}
	return chosen, nil
}

func runsHere(p *v1.Platform) bool {
	return p == nil || p.OS == "linux" && p.Architecture == runtime.GOARCH
}

// decode reads a blob of JSON.
func (l *layout) decode(ctx context.Context, d v1.Descriptor, into any) error {
	return l.read(ctx, d, func(r io.Reader) error { return decodeJSON(r, "blob "+d.Digest.String(), into) })
}

func decodeJSON(r io.Reader, name string, into any) error {
	b, err := io.ReadAll(io.LimitReader(r, maxJSON+1))
	if len(b) > maxJSON {
		return invalid("%s is larger than %d MiB", name, maxJSON>>20)
	}
	if err == nil {
		err = json.Unmarshal(bytes.TrimPrefix(b, []byte("\ufeff")), into)
	}
	if err != nil {
		return invalid("%s cannot be read as JSON in UTF-8: %w", name, err)
	}
	return nil
}
