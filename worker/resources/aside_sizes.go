package resources

import (
	"context"
	"io/fs"
	"path/filepath"
	"time"

	"golang.org/x/sys/unix"

	"drover/internal/wait"
	workerapi "drover/worker/api"
)

// What is set aside does not change unless somebody tidies it up, and may be large. So it is measured in the background,
// and seldom.
const (
	newAsidesEvery = 2 * time.Second
	remeasureAfter = time.Hour
)

// measured is the size of something that is set aside.
type measured struct {
	bytes int64
	at    time.Time
}

// Measure keeps the sizes that Sized returns up to date, until ctx is done.
func (l *Asides) Measure(ctx context.Context) {
	sizes := map[workerapi.SetAside]measured{}
	for wait.Sleep(ctx, newAsidesEvery) {
		all, _ := l.List() // Sized reports that
		next := map[workerapi.SetAside]measured{}
		for _, a := range all {
			next[a] = sizes[a]
			if time.Since(sizes[a].at) > remeasureAfter {
				next[a] = measured{diskUsage(ctx, a.Path), time.Now()}
			}
		}
		sizes = next
		l.sizes.Store(&next)
	}
}

// Sized is List with the sizes that Measure has found so far.
func (l *Asides) Sized() ([]workerapi.SetAside, error) {
	all, err := l.List()
	if sizes := l.sizes.Load(); sizes != nil {
		for i, a := range all {
			all[i].Bytes = (*sizes)[a].bytes
		}
	}
	return all, err
}

// diskUsage adds up the blocks of what can be read at and below a path.
func diskUsage(ctx context.Context, top string) (bytes int64) {
	counted := map[uint64]bool{} // the inodes with hard links
	_ = filepath.WalkDir(top, func(path string, d fs.DirEntry, err error) error {
		var st unix.Stat_t
		if err == nil && unix.Lstat(path, &st) == nil && !counted[st.Ino] {
			bytes += st.Blocks * 512
			if st.Nlink > 1 && !d.IsDir() {
				counted[st.Ino] = true
			}
		}
		return ctx.Err()
	})
	return bytes
}
