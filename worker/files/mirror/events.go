package mirror

import (
	"context"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"drover/worker/files/mirror/cachewatch"
)

// thresholds are the sizes above which using kernel events pays off.
type thresholds struct {
	file   int64 // a smaller file is read whole
	volume int64 // the least total size of a volume's large files
	dirty  int64 // fewer dirty bytes are read again in each pass instead of being flushed

	entries   int // a volume with at most this many entries is scanned in full
	directory int // a directory with fewer names gets no inotify watch, and is listed when it changes
}

var usualThresholds = thresholds{file: 2 << 20, volume: 64 << 20, dirty: 16 << 20, entries: 512, directory: 128}

// flushFor bounds how long a pass hands dirty pages to a slow disk.
const flushFor = time.Second

// events narrows what is read of a volume's large files to the parts that the kernel has reported.
type events struct {
	cache  *cachewatch.Volume // nil while the volume is below the threshold, or if events are unavailable
	failed bool
	files  map[inode]*cachewatch.File
}

func (ev *events) close() {
	for _, f := range ev.files {
		f.Close()
	}
	if ev.cache != nil {
		ev.cache.Close()
	}
	*ev = events{}
}

// listen watches exactly the large files of a scan. It may wait for the disk, so call it only while the tree runs.
func (v *volume) listen(ctx context.Context, all []entry) {
	ev, least := &v.events, v.source.least
	large, bytes := map[inode]entry{}, int64(0)
	for _, e := range all {
		if e.kind() == unix.S_IFREG && e.stat.Size >= least.file {
			large[e.id()] = e
			bytes += e.stat.Size
		}
	}
	if ev.cache == nil && !ev.failed && bytes >= least.volume {
		var err error
		if ev.cache, err = cachewatch.Open(v.dir); err != nil {
			ev.failed, v.out.noEvents = true, err
		}
		ev.files = map[inode]*cachewatch.File{}
	}
	if ev.cache == nil {
		return
	}
	for id, w := range ev.files {
		if _, still := large[id]; !still {
			w.Close()
			delete(ev.files, id)
		}
	}
	watched, dirty := map[*cachewatch.File]func() *os.File{}, int64(0)
	for id, e := range large {
		open := func() *os.File {
			e := e                                           // reopen changes it
			f, _ := reopen(v.dir, &e, v.opts.Writers.opener) // the pass opens the file again, and reports the error
			return f.File
		}
		if w := ev.watch(id, open); w != nil {
			watched[w] = open
			dirty += w.Dirty(e.stat.Size)
		}
	}
	if dirty >= least.dirty {
		flushing, stop := context.WithTimeout(ctx, flushFor)
		defer stop()
		_ = ev.cache.Settle(flushing, watched) // on failure the parts stay dirty, and are read again
	}
}

// watch returns the watch of a file, and starts one if necessary. It returns nil if the file cannot be watched.
func (ev *events) watch(id inode, open func() *os.File) *cachewatch.File {
	if ev.files[id] == nil {
		if f := open(); f != nil {
			defer f.Close()
			if w, err := ev.cache.Watch(f); err == nil {
				ev.files[id] = w
			}
		}
	}
	return ev.files[id]
}

// toRead returns the parts of a file that may differ from the node's digests.
func (v *volume) toRead(f *os.File, size int64, n *node) []cachewatch.Range {
	before := n.watch
	if n.watch = v.events.files[n.id]; n.watch != nil {
		if parts := n.watch.Take(f, size, v.opts.When != Running); n.watch == before && !n.unknown {
			return parts
		}
	}
	return []cachewatch.Range{{End: size}}
}
