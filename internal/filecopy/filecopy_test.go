package filecopy

import (
	"archive/tar"
	"bytes"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"golang.org/x/sys/unix"
)

// plant makes files below dir: "name/", "name=content" or "name>target".
func plant(t testing.TB, dir, files string) {
	t.Helper()
	for file := range strings.FieldsSeq(files) {
		var err error
		if name, content, is := strings.Cut(file, "="); is {
			err = os.WriteFile(filepath.Join(dir, name), []byte(content), 0o644)
		} else if name, target, is := strings.Cut(file, ">"); is {
			err = os.Symlink(target, filepath.Join(dir, name))
		} else {
			err = os.Mkdir(filepath.Join(dir, file), 0o755)
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// list is the inverse of plant.
func list(dir string) string {
	var all []string
	filepath.WalkDir(dir, func(path string, d fs.DirEntry, _ error) error {
		name, _ := filepath.Rel(dir, path)
		if target, err := os.Readlink(path); err == nil {
			all = append(all, name+">"+target)
		} else if content, err := os.ReadFile(path); err == nil {
			all = append(all, name+"="+string(content))
		} else if name != "." {
			all = append(all, name+"/")
		}
		return nil
	})
	return strings.Join(all, " ")
}

func TestCopiesGoWhereCpWouldPutThem(t *testing.T) {
	from := t.TempDir()
	plant(t, from, "f=1 d/ d/g=2 d/l>g link>d")
	for _, c := range []struct {
		src, dest, before, after  string
		follow, followDest, fails bool
	}{
		{src: "f", dest: "new", after: "new=1"},
		{src: "f", dest: "old", before: "old=0", after: "old=1"},
		{src: "f", dest: "dir", before: "dir/", after: "dir/ dir/f=1"},
		{src: "f", dest: "l", before: "l>old old=0", after: "l=1 old=0"},
		{src: "f", dest: "l/", before: "dir/ l>dir", after: "dir/ dir/f=1 l>dir"},
		{src: "f", dest: "l", before: "dir/ l>dir", after: "dir/ l>dir", fails: true},
		{src: "f", dest: "l", before: "dir/ l>dir", followDest: true, after: "dir/ dir/f=1 l>dir"},
		{src: "f", dest: "f", before: "dir/ f>dir", after: "dir/ f=1"},
		{src: "f", dest: "f", before: "dir/ f>dir", followDest: true, after: "dir/ f=1"},
		{src: "f", dest: "f/", before: "dir/ f>dir", after: "dir/ dir/f=1 f>dir"},
		{src: "link", dest: "link", before: "dir/ link>dir", after: "dir/ link>d"},
		{src: "d", dest: "d", before: "d>dir dir/", after: "d>dir dir/", fails: true},
		{src: "d/.", dest: "l", before: "dir/ l>dir", after: "dir/ l>dir", fails: true},
		{src: "f", dest: "new/", fails: true},
		{src: "f", dest: "no/new", fails: true},
		{src: "d", dest: "new", after: "new/ new/g=2 new/l>g"},
		{src: "d/", dest: "new/", after: "new/ new/g=2 new/l>g"},
		{src: "d/.", dest: "new", after: "new/ new/g=2 new/l>g"},
		{src: "d", dest: "dir", before: "dir/", after: "dir/ dir/d/ dir/d/g=2 dir/d/l>g"},
		{src: "d/.", dest: "dir", before: "dir/ dir/g=0 dir/h=0", after: "dir/ dir/g=2 dir/h=0 dir/l>g"},
		{src: "d", dest: "old", before: "old=0", after: "old=0", fails: true},
		{src: "link", dest: "new", after: "new>d"},
		{src: "link", dest: "new", follow: true, after: "new/ new/g=2 new/l>g"},
	} {
		to := t.TempDir()
		plant(t, to, c.before)
		var stream bytes.Buffer
		packed, err := Pack(&stream, from+"/"+c.src, Packing{Follow: c.follow})
		if err != nil {
			t.Fatal(err)
		}
		unpacked, err := Unpack(&stream, to+"/"+c.dest, Unpacking{Top: Top(c.src), FollowDest: c.followDest})
		if got := list(to); got != c.after || (err != nil) != c.fails || err == nil && packed != unpacked {
			t.Errorf("%+v gives %q, %v; it counts %v and %v", c, got, err, packed, unpacked)
		}
	}
}

func TestSpecialFilesAndBitsStayBehind(t *testing.T) {
	from, to := t.TempDir(), t.TempDir()
	plant(t, from, "f=1")
	if err := errors.Join(unix.Mkfifo(from+"/pipe", 0o600), unix.Chmod(from+"/f", 0o4755)); err != nil {
		t.Fatal(err)
	}
	var stream bytes.Buffer
	var skipped []string
	if _, err := Pack(&stream, from+"/.", Packing{Skipped: func(name string) { skipped = append(skipped, name) }}); err != nil || len(skipped) != 1 {
		t.Fatal(err, skipped)
	}
	for owners, want := range map[bool]fs.FileMode{false: 0o755, true: 0o755 | fs.ModeSetuid} {
		_, err := Unpack(bytes.NewReader(stream.Bytes()), to, Unpacking{Top: ".", Owners: owners})
		if info, _ := os.Stat(to + "/f"); err != nil || info.Mode() != want || list(to) != "f=1" {
			t.Errorf("with owners %t it gives %s, mode %v, %v", owners, list(to), info.Mode(), err)
		}
	}
}

// crafted returns a stream of entries as for plant, and "name<target" for a hard link.
func crafted(entries string) []byte {
	var b bytes.Buffer
	w := tar.NewWriter(&b)
	for entry := range strings.FieldsSeq(entries) {
		h, content := &tar.Header{Typeflag: tar.TypeDir, Name: entry, Mode: 0o755}, ""
		if i := strings.IndexAny(entry, "=><"); i >= 0 {
			h.Name, h.Typeflag = entry[:i], map[byte]byte{'=': tar.TypeReg, '>': tar.TypeSymlink, '<': tar.TypeLink}[entry[i]]
			if h.Linkname = entry[i+1:]; h.Typeflag == tar.TypeReg {
				content, h.Linkname, h.Size = h.Linkname, "", int64(len(h.Linkname))
			}
		}
		w.WriteHeader(h)
		w.Write([]byte(content))
	}
	w.Close()
	return b.Bytes()
}

var leaving = []string{
	"../kept=x", "d/ d/../../kept=x", "d/ d/../kept=x", "d/ kept=x", "d/ d/l>.. d/l/kept=x", "d/ d/l>../.. d/l/kept=x", "d>. d/kept=x",
	"d/ d/l>../.. d/l/", "d/ d/h<../kept", "d/ d/h<kept", "d/ d/l>../.. d/h<d/l/kept",
}

// unpackBeside unpacks a stream into dest and as new, which must leave the files beside them alone.
func unpackBeside(t *testing.T, stream []byte, top string) (errors []error) {
	for _, dest := range []string{"dest", "new"} {
		dir := t.TempDir()
		plant(t, dir, "dest/ kept=0")
		_, err := Unpack(bytes.NewReader(stream), dir+"/"+dest, Unpacking{Top: top, Skipped: func(string) {}})
		errors = append(errors, err)
		var st unix.Stat_t
		unix.Stat(dir+"/kept", &st)
		os.RemoveAll(dir + "/dest")
		os.RemoveAll(dir + "/new")
		if got := list(dir); got != "kept=0" || st.Nlink != 1 {
			t.Errorf("beside %s there is %q, with %d links", dest, got, st.Nlink)
		}
	}
	return errors
}

func TestAStreamCannotLeaveItsDestination(t *testing.T) {
	for _, entries := range leaving {
		for _, err := range unpackBeside(t, crafted(entries), "d") {
			if err == nil {
				t.Errorf("%s is accepted", entries)
			}
		}
	}
}

func TestARepeatedCopyDoesNotFollowTheLinkOfTheFirst(t *testing.T) {
	for _, dest := range []string{"out/report", "out/other", "out"} {
		for _, second := range []string{"report=x", "report/ report/f=x", "report>x"} {
			dir := t.TempDir()
			plant(t, dir, "elsewhere/ out/")
			if _, err := Unpack(bytes.NewReader(crafted("report>../elsewhere")), dir+"/"+dest, Unpacking{Top: "report"}); err != nil {
				t.Fatal(err)
			}
			_, err := Unpack(bytes.NewReader(crafted(second)), dir+"/"+dest, Unpacking{Top: "report"})
			if got := list(dir + "/elsewhere"); got != "" {
				t.Errorf("%s to %s has written %s elsewhere: %v", second, dest, got, err)
			}
		}
	}
}

func FuzzUnpack(f *testing.F) {
	for _, entries := range leaving {
		f.Add(crafted(entries))
	}
	f.Fuzz(func(t *testing.T, stream []byte) {
		for _, top := range []string{"", ".", "d"} {
			unpackBeside(t, stream, top)
		}
	})
}

func TestAStreamThatIsCutLeavesOnlyWholeFiles(t *testing.T) {
	stream := crafted("a=new /sub/b=new c<a")
	whole := []string{"a=old", "a=new", "a=new sub/", "a=new sub/ sub/b=new", "a=new c=new sub/ sub/b=new"}
	for n := 0; n <= len(stream); n += 257 {
		to := t.TempDir()
		plant(t, to, "a=old")
		_, err := Unpack(bytes.NewReader(stream[:n]), to, Unpacking{})
		if got := list(to); !errors.Is(err, ErrCut) || !slices.Contains(whole, got) {
			t.Errorf("after %d bytes there is %q, and the error is %v", n, got, err)
		}
	}
}
