/* Preloaded into a program, this turns huge pages off for its children. */
#include <pthread.h>
#include <sys/prctl.h>

static void child(void)
{
	prctl(PR_SET_THP_DISABLE, 1L, 0L, 0L, 0L);
}

__attribute__((constructor)) static void begin(void)
{
	pthread_atfork(0, 0, child);
}
