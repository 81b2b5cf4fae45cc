// Package cachewatch tells which parts of a file may have changed since they were read, by events of the page cache.
//
// What has been read is in the page cache. A later read returns something else only if
//
//   - its folio has become dirty: by write(2), splice(2) or a store through a mapping;
//   - its folio was dirty already. Further writes give no event, so such a part counts as changed until Settle has found
//     it clean;
//   - its folio has left the cache. Direct writes, clones and the removal of a file all evict what they replace. ext4 has
//     no clones, so there an eviction counts only once the file is read or written directly, or gives up blocks;
//   - the file was truncated, punched or zeroed. The kernel may then clear a part of a large folio silently, so the whole
//     file counts as changed; on btrfs, the rest of that folio.
//
// BPF programs on tracepoints report these, whichever process caused them. If an event is lost, all files count as
// changed. It needs Linux 6.6 with BTF, and ext4, XFS or btrfs; Open tries each kind of event before it is trusted.
//
// Stamps tells, by the same means, which inodes of a file system have changed at all. That needs Linux 6.13.
//
// Start at file.go. listener.go takes the events in, programs.go makes them.
package cachewatch
