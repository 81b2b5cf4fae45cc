/*
 * Preloaded into a program, this forks all the time in a second thread. A fork takes long, because of the memory. Each child
 * leaves an orphaned grandchild, which never calls execve and lives for a while.
 */
#include <pthread.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/wait.h>
#include <unistd.h>

static void *forks(void *unused)
{
	for (;;) {
		pid_t child = fork();

		if (child == 0) {
			if (fork() == 0)
				usleep(100000);
			_exit(0);
		}
		usleep(500);
		while (waitpid(-1, 0, WNOHANG) > 0)
			;
	}
}

__attribute__((constructor)) static void begin(void)
{
	pthread_t thread;

	mmap(0, 4 << 20, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_POPULATE, -1, 0);
	if (pthread_create(&thread, 0, forks, 0))
		abort();
}
