/*
 * Preloaded into a program, this locks a page in each of its processes. CRIU then dumps their memory itself, as before
 * Linux 6.7: the images have the top page of every stack, and the pages around it are lazy. Children do without huge pages.
 */
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <unistd.h>

static void lock(void)
{
	if (mmap(0, 4096, PROT_READ, MAP_PRIVATE | MAP_ANONYMOUS | MAP_LOCKED, -1, 0) == MAP_FAILED)
		abort();
}

static void child(void)
{
	lock();
	prctl(PR_SET_THP_DISABLE, 1L, 0L, 0L, 0L);
}

static void *idle(void *unused)
{
	for (;;)
		pause();
}

/* The thread's stack ends in the middle of written memory, as that of a coroutine does. */
static void start_thread(void)
{
	enum { SIZE = 8 << 20 };
	char *memory = mmap(0, SIZE, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
	pthread_attr_t attributes;
	pthread_t thread;

	memset(memory, 1, SIZE);
	pthread_attr_init(&attributes);
	pthread_attr_setstack(&attributes, memory, SIZE / 2);
	if (pthread_create(&thread, &attributes, idle, 0))
		abort();
}

__attribute__((constructor)) static void begin(void)
{
	lock();
	start_thread();
	pthread_atfork(0, 0, child);
}
