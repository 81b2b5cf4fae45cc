/* Preloaded into criu, this gives its anonymous mappings huge pages, as transparent_hugepage=always does. */
#define _GNU_SOURCE
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

void *mmap(void *at, size_t size, int prot, int flags, int fd, off_t offset)
{
	void *got = (void *)syscall(SYS_mmap, at, size, prot, flags, fd, offset);

	if (got != MAP_FAILED && flags & MAP_ANONYMOUS && flags & MAP_PRIVATE)
		madvise(got, size, MADV_HUGEPAGE);
	return got;
}

void *mmap64(void *, size_t, int, int, int, off64_t) __attribute__((alias("mmap")));
