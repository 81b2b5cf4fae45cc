package resources

import (
	"context"
	"crypto/sha256"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"sync"
	"time"

	"drover/internal/model/workload"
	"drover/internal/wait"
	"drover/worker/files/volumes"
)

// cacheRootsFor is how long a root stays in the cache.
const cacheRootsFor = 7 * 24 * time.Hour

// RootCache keeps the root file systems of trees that have moved away or exited. A later move to this host copies
// unchanged blocks from there instead of sending them.
type RootCache struct {
	dir string
	log *slog.Logger
	mu  sync.Mutex // is held while the directory is changed
}

// NewRootCache returns the cache that is kept in a worker's state directory.
func NewRootCache(stateDir string, log *slog.Logger) *RootCache {
	return &RootCache{dir: filepath.Join(stateDir, "roots"), log: log}
}

// pathByRootfs returns where the cache keeps the root of the last tree that moved away with the spec's --rootfs.
func (c *RootCache) pathByRootfs(spec workload.Spec) string {
	return filepath.Join(c.dir, fmt.Sprintf("%x", sha256.Sum256([]byte(spec.Rootfs))))
}

// pathByName returns where the cache keeps the root of a workload's last tree that exited here.
func (c *RootCache) pathByName(name string) string { return filepath.Join(c.dir, name) }

// put renames a root directory to the path to, which is in the cache. It replaces an earlier root there.
func (c *RootCache) put(root, to string) error {
	if files, _ := os.ReadDir(root); len(files) == 0 { // the tree has no root of its own, or this was done before
		return nil
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	now := time.Now() // set first: a root with an old time would expire at once
	return errors.Join(os.MkdirAll(c.dir, 0o700), volumes.RemoveAll(to),
		os.Chtimes(root, now, now), os.Rename(root, to))
}

// Expire removes old roots from the cache, until ctx ends.
func (c *RootCache) Expire(ctx context.Context) {
	for {
		c.mu.Lock()
		entries, _ := os.ReadDir(c.dir)
		for _, e := range entries {
			if info, err := e.Info(); err == nil && time.Since(info.ModTime()) > cacheRootsFor {
				if err := volumes.RemoveAll(filepath.Join(c.dir, e.Name())); err != nil {
					c.log.Warn("an old root stays in the cache", "error", err)
				}
			}
		}
		c.mu.Unlock()
		if !wait.Sleep(ctx, time.Hour) {
			return
		}
	}
}
