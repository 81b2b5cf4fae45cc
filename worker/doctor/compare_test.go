package doctor

import (
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"drover/internal/model/workload"
	workerapi "drover/worker/api"
)

// on is where a file comes from; its own mark differs between inspections, as if it was written meanwhile.
func on(kind, source string, inode uint64, marks ...string) *workerapi.Origin {
	return &workerapi.Origin{Type: kind, Source: source, Inode: inode, Marks: marks}
}

func TestFilesThatAreNotOnAVolumeAreComparedByWhatTheyAreFor(t *testing.T) {
	const path = "/srv/state"
	file := func(change func(*workerapi.File)) workerapi.File {
		f := workerapi.File{Path: path, Size: 4096, Mode: unix.S_IFREG | 0o644, Digest: "d1"}
		change(&f)
		return f
	}
	same := func(*workerapi.File) {}
	written := func(f *workerapi.File) { f.Append, f.Digest = true, "" }
	shared := func(i *workerapi.Inventory) {
		i.Spec.Volumes = []workload.Volume{{Host: "/srv", Inside: "/srv", Shared: true}}
	}
	for _, c := range []struct {
		why        string
		want, have func(*workerapi.File)
		inv        func(*workerapi.Inventory)
		verdict    string
		grade      string
		detail     string
		fix        string
	}{
		{"the same content", same, same, nil, workerapi.Go, "", "are here and equal", ""},
		{"other content", same, func(f *workerapi.File) { f.Digest = "d2" }, nil, workerapi.NoGo, "", path + " has the same size here, but other content", "copy it from alpha"},
		{"overwritten in place", written, same, nil, workerapi.NoGo, "", path + " is written by the service, which would go on with this host's own file", "on a volume"},
		{"overwritten, and empty", func(f *workerapi.File) { written(f); f.Size = 0 }, func(f *workerapi.File) { f.Size = 0 }, nil, workerapi.Go, "", "equal", ""},
		{"a log that is equal", func(f *workerapi.File) { f.Append, f.Grows = true, true }, same, nil, workerapi.Go, "", "equal", ""},
		{"a log that is not", func(f *workerapi.File) { f.Append, f.Grows = true, true }, func(f *workerapi.File) { f.Digest = "d2" }, nil,
			workerapi.NoGo, "", "other content", "on a volume"},
		{"not read to the end there", func(f *workerapi.File) { f.Digest, f.Size, f.Unread = "", 20<<30, 8<<30 }, func(f *workerapi.File) { f.Size = 20 << 30; f.Unread = 15 << 30 }, nil,
			workerapi.NoGo, workerapi.Unfinished, path + "; of 20480 MiB, 8192 are to be read on alpha and 15360 here", "ask again"},
		{"not read to the end here", same, func(f *workerapi.File) { f.Digest, f.Unread = "", 4096 }, nil, workerapi.NoGo, workerapi.Unfinished, "not compared to the end", "ask again"},
		{"unreadable there", func(f *workerapi.File) { f.Digest = "" }, same, nil, workerapi.NoGo, "", "it could not be read, or changed meanwhile, on alpha: " + path, "sha256sum"},
		{"unreadable here", same, func(f *workerapi.File) { f.Digest = "" }, nil, workerapi.NoGo, "", "it could not be read, or changed meanwhile, here: " + path, "sha256sum"},

		{"written on a server that both see", func(f *workerapi.File) { written(f); f.Origin = on("nfs4", "nas:/x", 7, "7@1", "2@9") },
			func(f *workerapi.File) { f.Size = 5000; f.Origin = on("nfs4", "nas:/x", 7, "7@3", "2@9") }, nil, workerapi.Go, "", "equal", ""},
		{"on another server", func(f *workerapi.File) { written(f); f.Origin = on("nfs4", "nas:/x", 7, "7@1") },
			func(f *workerapi.File) { f.Origin = on("nfs4", "other:/x", 7, "7@1") }, nil, workerapi.NoGo, "", "written by the service", "on a volume"},
		{"on another server of that name", func(f *workerapi.File) { written(f); f.Origin = on("nfs4", "nas:/x", 7, "7@1", "2@8") },
			func(f *workerapi.File) { f.Origin = on("nfs4", "nas:/x", 7, "7@3", "2@9") }, nil, workerapi.NoGo, "", "written by the service", "on a volume"},
		{"on disks that were cloned", func(f *workerapi.File) { written(f); f.Origin = on("ext4", "/dev/sda1", 7, "7@1") },
			func(f *workerapi.File) { f.Origin = on("ext4", "/dev/sda1", 7, "7@1") }, nil, workerapi.NoGo, "", "written by the service", "on a volume"},
		{"on a shared volume whose server is one of the hosts", func(f *workerapi.File) { written(f); f.Origin = on("ext4", "/dev/sda1", 7, "7@1") },
			func(f *workerapi.File) { f.Origin = on("nfs4", "alpha:/srv", 7, "7@1") }, shared, workerapi.Go, "", "equal", ""},
		{"on a shared volume that is not mounted here", func(f *workerapi.File) { written(f); f.Origin = on("nfs4", "nas:/x", 7, "7@1") },
			func(f *workerapi.File) { f.Origin = on("ext4", "/dev/sda1", 7, "7@2") }, shared, workerapi.NoGo, "", "written by the service", "on a volume"},
		{"on a shared volume that numbers files anew", func(f *workerapi.File) { written(f); f.Origin = on("cifs", "//nas/x", 7, "7@1") },
			func(f *workerapi.File) { f.Origin = on("cifs", "//nas/x", 8, "8@1") }, shared, workerapi.Go, "", "equal", ""},
	} {
		inv := tree(func(i *workerapi.Inventory) { i.Files = append(i.Files, file(c.want)) })
		if c.inv != nil {
			c.inv(&inv)
		}
		p := fitting(func(p *target) { p.files.Files[path] = file(c.have); p.files.Dirs["/srv"] = true })
		var files []workerapi.Finding
		for _, f := range checkLiveTarget(inv, p) {
			if f.Check == "files" {
				files = append(files, f)
			}
		}
		if len(files) != 1 || files[0].Verdict != c.verdict || files[0].Grade != c.grade || !strings.Contains(files[0].Detail, c.detail) || !strings.Contains(files[0].Mend, c.fix) {
			t.Errorf("%s: got %+v, want one %s %s with %q, fixed by %q", c.why, files, c.verdict, c.grade, c.detail, c.fix)
		}
	}
}
