package oci

import (
	"archive/tar"
	"bytes"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/opencontainers/go-digest"
	v1 "github.com/opencontainers/image-spec/specs-go/v1"
	"golang.org/x/sys/unix"

	"drover/internal/errs"
	"drover/testenv/ocitest"
)

type entries = []ocitest.Entry

var file, other = ocitest.File, ocitest.Other

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func imageOf(t *testing.T, change func(*v1.Image), layers ...entries) string {
	dir := t.TempDir()
	var all [][]byte
	for _, l := range layers {
		all = append(all, ocitest.Layer(t, l...))
	}
	ocitest.Index(t, dir, ocitest.Image(t, dir, change, all...))
	return dir
}

func unpacked(t *testing.T, name string) (root string, err error) {
	s, ok := Find(name)
	if !ok {
		t.Fatalf("%s is not taken for an image", name)
	}
	root = t.TempDir()
	_, err = Unpack(t.Context(), s, root, Limits{Bytes: 1 << 20, Names: 100})
	return root, err
}

// listing returns all below a directory but directories and links, with the content of files.
func listing(t *testing.T, root string) string {
	var all []string
	must(t, fs.WalkDir(os.DirFS(root), ".", func(name string, d fs.DirEntry, err error) error {
		if err != nil || d.IsDir() || d.Type() == fs.ModeSymlink {
			return err
		}
		b, err := os.ReadFile(filepath.Join(root, name))
		all = append(all, name+"="+string(b))
		return err
	}))
	return strings.Join(all, " ")
}

func TestLayersChangeWhatIsBelowThem(t *testing.T) {
	base := entries{file("d/a", "1"), file("./d/e/b", "2"), file("/f", "3"), other(tar.TypeSymlink, "l", "/d")}
	for name, c := range map[string]struct {
		top  entries
		want string
	}{
		"whiteouts":               {entries{file("d/.wh.e", ""), file(".wh.f", ""), file(".wh.no", "")}, "d/a=1"},
		"a whiteout of a link":    {entries{file(".wh.l", "")}, "d/a=1 d/e/b=2 f=3"},
		"opaque, first":           {entries{file("d/.wh..wh..opq", ""), file("d/e/c", "4")}, "d/e/c=4 f=3"},
		"opaque, last":            {entries{file("d/e/c", "4"), file("d/.wh..wh..opq", "")}, "d/e/c=4 f=3"},
		"a whiteout of its own":   {entries{file("f", "4"), file(".wh.f", "")}, "d/a=1 d/e/b=2 f=4"},
		"other kinds":             {entries{file("d", "4"), other(tar.TypeDir, "f/", ""), file("f/g", "5")}, "d=4 f/g=5"},
		"through a link":          {entries{other(tar.TypeDir, "./", ""), file("l/a", "4")}, "d/a=4 d/e/b=2 f=3"},
		"a hard link, then a new": {entries{other(tar.TypeLink, "h", "f"), file("f", "4")}, "d/a=1 d/e/b=2 f=4 h=3"},
		"a device":                {entries{other(tar.TypeChar, "dev/none", "")}, "d/a=1 d/e/b=2 f=3"},
	} {
		root, err := unpacked(t, imageOf(t, nil, nil, base, c.top))
		if got := listing(t, root); err != nil || got != c.want {
			t.Errorf("%s: %q, %v; want %q", name, got, err, c.want)
		}
	}
}

func TestAFileHasItsOwnerAndMode(t *testing.T) {
	f := file("su", "x")
	f.Uid, f.Gid, f.Mode = 7, 8, 0o4751
	root, err := unpacked(t, imageOf(t, nil, entries{f}))
	must(t, err)
	var st unix.Stat_t
	must(t, unix.Stat(filepath.Join(root, "su"), &st))
	if st.Uid != 7 || st.Gid != 8 || st.Mode&0o7777 != 0o4751 {
		t.Errorf("%d:%d %o", st.Uid, st.Gid, st.Mode)
	}
}

func TestNothingLeadsOutOfTheRoot(t *testing.T) {
	outside := t.TempDir() // roots are made beside it
	must(t, os.WriteFile(filepath.Join(outside, "mine"), []byte("kept"), 0o600))
	for _, to := range []string{outside, "../" + filepath.Base(outside)} {
		links := entries{other(tar.TypeSymlink, "dir", to), other(tar.TypeSymlink, "file", to+"/mine")}
		for _, e := range []ocitest.Entry{
			file(to+"/mine", "x"), file("dir/mine", "x"), file("dir/new/file", "x"), file("file", "x"), file(".wh...", ""),
			file("dir/.wh.mine", ""), file("dir/.wh..wh..opq", ""), other(tar.TypeSymlink, ".", to),
			other(tar.TypeLink, "h", to+"/mine"), other(tar.TypeLink, "h", "dir/mine"), other(tar.TypeLink, "h", "file"),
		} {
			root, err := unpacked(t, imageOf(t, nil, links, entries{e}))
			if got := listing(t, outside); got != "mine=kept" || strings.Contains(listing(t, root), "kept") {
				t.Fatalf("%s → %s (%v): outside is %q, inside %q", e.Name, e.Linkname, err, got, listing(t, root))
			}
		}
	}
}

func archiveOf(t *testing.T, dir string) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	must(t, w.AddFS(os.DirFS(dir)))
	must(t, w.Close())
	return b.Bytes()
}

func saved(t *testing.T, b []byte) string {
	name := filepath.Join(t.TempDir(), "image")
	must(t, os.WriteFile(name, b, 0o600))
	return name
}

func TestAnArchiveMayBeCompressed(t *testing.T) {
	archive := archiveOf(t, imageOf(t, nil, entries{file("a", "1")}))
	for how := range 3 {
		if root, err := unpacked(t, saved(t, ocitest.Compress(t, how, archive))); err != nil || listing(t, root) != "a=1" {
			t.Errorf("compression %d: %q, %v", how, listing(t, root), err)
		}
	}
}

func TestTagAndPlatformChooseTheImage(t *testing.T) {
	dir := t.TempDir()
	image := func(s string) v1.Descriptor { return ocitest.Image(t, dir, nil, ocitest.Layer(t, file("a", s))) }
	one, foreign := image("1"), image("foreign")
	foreign.Platform = &v1.Platform{OS: "linux", Architecture: "s390x"}
	two := ocitest.Blob(t, dir, v1.MediaTypeImageIndex, v1.Index{Manifests: []v1.Descriptor{foreign, image("2")}})
	one.Annotations = map[string]string{v1.AnnotationRefName: "one"}
	two.Annotations = map[string]string{v1.AnnotationRefName: "localhost/app:two"}
	ocitest.Index(t, dir, one, two)
	for tag, want := range map[string]string{
		":one": "a=1", ":two": "a=2", ":localhost/app:two": "a=2", "": "several images: one, ", ":six": `no tag "six"`,
	} {
		root, err := unpacked(t, dir+tag)
		if listing(t, root) != want && (err == nil || !strings.Contains(err.Error(), want)) {
			t.Errorf("%q: %q, %v; want %s", tag, listing(t, root), err, want)
		}
	}
}

func TestABadImageIsRefusedWithItsCause(t *testing.T) {
	good := entries{file("a", "content")}
	layer := ocitest.Layer(t, good...)
	blob := "blobs/sha256/" + digest.FromBytes(layer).Encoded()
	with := func(name string, content []byte) string {
		dir := imageOf(t, nil, good)
		must(t, os.WriteFile(filepath.Join(dir, name), content, 0o600))
		return dir
	}
	for want, name := range map[string]string{
		"is damaged":          with(blob, bytes.Replace(layer, []byte("content"), []byte("CONTENT"), 1)),
		"has 100 bytes":       with(blob, layer[:100]),
		"read as JSON":        with("index.json", []byte("{")),
		"no image for linux":  with("index.json", []byte("{}")),
		`digest "sha256:../x`: with("index.json", []byte(`{"manifests":[{"digest":"sha256:../x"}]}`)),
		"not have the digest": imageOf(t, func(i *v1.Image) { i.RootFS.DiffIDs[0] = digest.FromString("") }, good),
		"is for windows":      imageOf(t, func(i *v1.Image) { i.OS = "windows" }, good),
		"no room":             imageOf(t, nil, nil, entries{file("a", strings.Repeat("0", 2<<20))}),
		"too many files":      imageOf(t, nil, entries{file(strings.Repeat("d/", 200)+"a", "")}),
		"out of the root":     imageOf(t, nil, entries{file("../a", "")}),
		"no tar archive":      saved(t, []byte("hello")),
		"cut short":           saved(t, archiveOf(t, imageOf(t, nil, good))[:1600]),
		"no OCI image":        saved(t, layer),
	} {
		if _, err := unpacked(t, name); err == nil || !strings.Contains(err.Error(), want) || errs.NextOf(err) == "" {
			t.Errorf("want %q and a next step, got %v", want, err)
		}
	}
}

func TestAnOrdinaryDirectoryIsNoImage(t *testing.T) {
	for _, name := range []string{"", t.TempDir(), t.TempDir() + ":tag", t.TempDir() + "/nothing"} {
		if _, ok := Find(name); ok {
			t.Errorf("%q is taken for an image", name)
		}
	}
}
