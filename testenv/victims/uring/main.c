// uring keeps a log in a file through an io_uring, as liburing does: with positions of its own, and pointers into the queues.
//
//	uring FILE PORT EMPTY
//
// It first submits EMPTY empty requests. Each connection to PORT then gets the number of the next record. The kernel's worker
// threads write it, and a second thread waits for that. Between connections, a second ring has a completion that is not read and
// an entry that is not submitted. Any surprise, also an EINTR, ends the program.
#define _GNU_SOURCE
#include <arpa/inet.h>
#include <err.h>
#include <fcntl.h>
#include <linux/io_uring.h>
#include <pthread.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#define EXPECT(what) ((what) ? (void)0 : err(1, "line %d", __LINE__))

struct ring {
	int fd;
	struct io_uring_params p;
	char *queues;
	struct io_uring_sqe *entries;
	unsigned queued, submitted, read;
};

static _Atomic unsigned *at(struct ring *r, unsigned offset) { return (_Atomic unsigned *)(r->queues + offset); }

static void *map(struct ring *r, size_t size, off_t offset) {
	void *memory = mmap(NULL, size, PROT_READ | PROT_WRITE, MAP_SHARED, r->fd, offset);
	EXPECT(memory != MAP_FAILED && madvise(memory, size, MADV_DONTFORK) == 0);
	return memory;
}

static void make(struct ring *r, unsigned entries) {
	r->fd = syscall(SYS_io_uring_setup, entries, &r->p);
	EXPECT(r->fd >= 0);
	r->queues = map(r, r->p.sq_off.array + 4 * entries, IORING_OFF_SQ_RING);
	r->entries = map(r, entries * sizeof *r->entries, IORING_OFF_SQES);
	for (unsigned i = 0; i < entries; i++)
		at(r, r->p.sq_off.array)[i] = i;
}

static void queue(struct ring *r, struct io_uring_sqe entry) {
	entry.user_data = r->queued;
	r->entries[r->queued++ % r->p.sq_entries] = entry;
	*at(r, r->p.sq_off.tail) = r->queued;
}

static void submit(struct ring *r) {
	EXPECT(*at(r, r->p.sq_off.head) == r->submitted);
	EXPECT(syscall(SYS_io_uring_enter, r->fd, r->queued - r->submitted, 0, 0, NULL, 0) == r->queued - r->submitted);
	r->submitted = r->queued;
}

static int result(struct ring *r) {
	while (*at(r, r->p.cq_off.tail) == r->read)
		EXPECT(syscall(SYS_io_uring_enter, r->fd, 0, 1, IORING_ENTER_GETEVENTS, NULL, 0) == 0);
	struct io_uring_cqe done = ((struct io_uring_cqe *)(r->queues + r->p.cq_off.cqes))[r->read % r->p.cq_entries];
	EXPECT(done.user_data == r->read);
	*at(r, r->p.cq_off.head) = ++r->read;
	return done.res;
}

static struct ring writes, behind;
static sem_t written;

static void *complete(void *unused) {
	for (;;) {
		EXPECT(result(&writes) == sizeof(long));
		sem_post(&written);
	}
}

int main(int argc, char **argv) {
	const struct io_uring_sqe nothing = {.opcode = IORING_OP_NOP};
	EXPECT(argc == 4);
	int file = open(argv[1], O_RDWR | O_CREAT, 0600), listener = socket(AF_INET, SOCK_STREAM, 0);
	make(&writes, 256);
	make(&behind, 4);
	for (long left = atol(argv[3]); left > 0; left -= 256) {
		for (int i = 0; i < 256; i++)
			queue(&writes, nothing);
		submit(&writes);
		for (int i = 0; i < 256; i++)
			result(&writes);
	}
	pthread_t thread;
	struct sockaddr_in address = {.sin_family = AF_INET, .sin_port = htons(atoi(argv[2]))};
	EXPECT(file >= 0 && sem_init(&written, 0, 0) == 0 && pthread_create(&thread, NULL, complete, NULL) == 0);
	EXPECT(bind(listener, &address, sizeof address) == 0 && listen(listener, 8) == 0);
	queue(&behind, nothing);
	for (long n = 1;; n++) {
		submit(&behind);
		queue(&behind, nothing);
		int client = accept(listener, NULL, NULL);
		long last = 0;
		EXPECT(client >= 0 && result(&behind) == 0 && (n == 1 || pread(file, &last, sizeof last, (n - 1) * sizeof n) > 0) && last == n - 1);
		queue(&writes, (struct io_uring_sqe){.opcode = IORING_OP_WRITE, .flags = IOSQE_ASYNC, .fd = file, .addr = (long)&n, .len = sizeof n, .off = n * sizeof n});
		submit(&writes);
		EXPECT(sem_wait(&written) == 0);
		dprintf(client, "%ld\n", n);
		close(client);
	}
}
