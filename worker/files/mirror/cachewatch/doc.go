// Package cachewatch tells which parts of a file may have changed since they were read, by events of the page cache.
//
// What has been read is in the page cache. A later read returns something else only if
//
//   - its folio has become dirty: by write(2), splice(2) or a store through a mapping;
//   - its folio was dirty already. Further writes give no event, so such a part counts as changed until Settle has
//     found it clean;
//   - its folio has left the cache. Direct writes, clones and the removal of a file all evict what they replace. ext4
//     has no clones, so there an eviction counts only once the file is read or written directly, or gives up blocks;
//   - the file was truncated, punched or zeroed. The kernel may then clear a part of a large folio silently, so the
//     whole file counts as changed; on btrfs, the rest of that folio.
//
// BPF programs on tracepoints report these, whichever process caused them. If an event is lost, all files count as
// changed. It needs Linux 6.6 with BTF, and ext4, XFS or btrfs; Open tries each kind of event before it is trusted.
//
// Stamps tells, by the same means, which inodes of a file system have changed at all. That needs Linux 6.13.
//
// Start at file.go. listener.go takes the events in, programs.go makes them.
//
// # What a pause still reads
//
// On ext4 only a direct write or an exchange of blocks changes data outside the cache, and both raise events. So a
// database that is larger than its cache is not read from the disk again in the pause. On XFS and btrfs, the pause
// reads all that has left the cache of a changed file. btrfs lacks tracepoints for holes and truncation, so there an
// eviction counts up to the next multiple of the largest folio, 2 MiB on x86-64.
//
// Every pass reads the dirty folios. When 16 MiB are dirty, a round starts writeback for up to a second and asks
// cachestat(2) what is clean. It does not collect the result, because that would hide a disk error from the program's
// own fsync.
package cachewatch
