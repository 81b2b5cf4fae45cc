package repository

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"drover/internal/errs"
	"drover/internal/filecopy"
	workerapi "drover/worker/api"
)

func TestFilesAppearWhereTheWorkloadSawThem(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{"a/conf": "conf", "a/in/hidden": "", "b/x/table": "table", "memory": "private"} {
		if err := errors.Join(os.MkdirAll(filepath.Dir(dir+"/"+name), 0o755), os.WriteFile(dir+"/"+name, []byte(text), 0o640)); err != nil {
			t.Fatal(err)
		}
	}
	if err := errors.Join(os.Symlink("..", dir+"/a/up"), os.Truncate(dir+"/b/x/table", 1<<20)); err != nil {
		t.Fatal(err)
	}
	ask := func(q workerapi.FilesQuery) (paths []string, tar []byte, err error) {
		err = browseFiles(t.Context(), Dir{Path: dir}, map[string]string{"/srv/data": "a", "/srv/data/in": "b"}, q, func(p workerapi.FilesPiece) error {
			for _, f := range p.Files {
				paths = append(paths, f.Path)
			}
			tar = append(tar, p.Tar...)
			return nil
		})
		slices.Sort(paths)
		return paths, tar, err
	}
	for q, want := range map[workerapi.FilesQuery]string{
		{Path: "/"}:                         "/ /srv",
		{Path: "/srv/data/"}:                "/srv/data /srv/data/conf /srv/data/in /srv/data/up",
		{Path: "/srv/data/conf"}:            "/srv/data/conf",
		{Path: "/srv", Recursive: true}:     "/srv /srv/data /srv/data/conf /srv/data/in /srv/data/in/x /srv/data/in/x/table /srv/data/up",
		{Path: "/srv/data/in/hidden"}:       "",
		{Path: "/srv/data/up/memory"}:       "",
		{Path: "/srv/data/../../../memory"}: "",
	} {
		if got, _, err := ask(q); strings.Join(got, " ") != want || (want == "") != (err != nil && errs.KindOf(err) == errs.NotFound) {
			t.Errorf("%+v lists %v: %v", q, got, err)
		}
	}
	for asked, at := range map[string]string{"/": "srv/data/in/x/table", "/srv/data": "data/in/x/table", "/srv/data/in/.": "x/table", "/srv/data/in/x/table": "table"} {
		out := t.TempDir()
		_, tar, err := ask(workerapi.FilesQuery{Path: asked, Copy: true})
		if err == nil {
			_, err = filecopy.Unpack(bytes.NewReader(tar), out, filecopy.Unpacking{Top: filecopy.Top(asked)})
		}
		if got, _ := os.ReadFile(filepath.Join(out, at)); err != nil || len(got) != 1<<20 || !bytes.HasPrefix(got, []byte("table\x00")) {
			t.Errorf("a copy of %s has %d bytes in %s: %v", asked, len(got), at, err)
		}
	}
}
