/* A tree that waits in every kind of blocking call, once for each thing that may happen meanwhile.
 *
 * Each waiter prints "waits NAME PID TID" and later "ended NAME MILLISECONDS OUTCOME". The test sends the signals that the names ask for.
 * SIGHUP to the processes begins the end: every waiter then gets what it waits for, or a signal if it only sleeps. */
#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <linux/aio_abi.h>
#include <linux/futex.h>
#include <poll.h>
#include <pthread.h>
#include <semaphore.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/file.h>
#include <sys/mman.h>
#include <sys/msg.h>
#include <sys/select.h>
#include <sys/sem.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <sys/time.h>
#include <sys/un.h>
#include <sys/wait.h>
#include <termios.h>
#include <time.h>
#include <unistd.h>

enum { TIMEOUT = 4, HOUR = 3600 };
enum event { NOTHING, SIGNAL, RESTARTING, IGNORED, TIMES_OUT, EVENTS };
static const char *const events[] = {"nothing", "signal", "restarting", "ignored", "timeout"};

struct waiter {
	const struct call *call;
	enum event event;
	int first;                  /* it is its process's first thread */
	struct timespec time;       /* its timeout, which must not change */
	int fd[2], id, word;
	int *lock;
	sem_t sem;
	struct sockaddr_un address;
	pthread_t thread;
	volatile int ended;
};
typedef struct waiter *W;

static volatile int ending;
static __thread volatile int handled;
static void handle(int signal) { (void)signal; handled++; }

static int ms(W w) { return w->time.tv_sec * 1000; }
static struct timespec *from_now(W w, clockid_t clock, struct timespec *t) { clock_gettime(clock, t); t->tv_sec += w->time.tv_sec; return t; }
static sigset_t *only(sigset_t *s, int signal) { sigemptyset(s); sigaddset(s, signal); return s; }
static int set_timeout(W w, int fd, int option) { return setsockopt(fd, SOL_SOCKET, option, &(struct timeval){w->time.tv_sec, 0}, sizeof(struct timeval)); }
/* Returns result, or a number of its own if the socket's timeout has changed. */
static long kept(W w, int fd, int option, long result) {
	struct timeval t; socklen_t n = sizeof t; int e = errno;
	getsockopt(fd, SOL_SOCKET, option, &t, &n);
	errno = e;
	return t.tv_sec == w->time.tv_sec ? result : 999;
}
static int epoll_of(W w) { int e = epoll_create1(0); epoll_ctl(e, EPOLL_CTL_ADD, w->fd[0], &(struct epoll_event){EPOLLIN, {0}}); return e; }
static void pair(W w) { socketpair(AF_UNIX, SOCK_STREAM, 0, w->fd); }
static void listener(W w) {
	socklen_t n = sizeof w->address;
	w->fd[0] = socket(AF_UNIX, SOCK_STREAM, 0);
	w->address.sun_family = AF_UNIX;
	snprintf(w->address.sun_path + 1, 64, "waiter-%d", gettid());
	bind(w->fd[0], (void *)&w->address, n); listen(w->fd[0], 1);
}
static void lock_twice(W w) {
	char name[64];
	snprintf(name, sizeof name, "/run/waiter-%d", gettid());
	for (int i = 0; i < 2; i++) w->fd[i] = open(name, O_RDWR | O_CREAT, 0600);
	flock(w->fd[1], LOCK_EX);
}
static void terminal(W w) {
	struct termios t; char name[64];
	w->fd[1] = posix_openpt(O_RDWR | O_NOCTTY); unlockpt(w->fd[1]); ptsname_r(w->fd[1], name, sizeof name);
	w->fd[0] = open(name, O_RDWR | O_NOCTTY);
	tcgetattr(w->fd[0], &t); cfmakeraw(&t);
	if (w->event == TIMES_OUT) t.c_cc[VMIN] = 0, t.c_cc[VTIME] = 10 * TIMEOUT;
	tcsetattr(w->fd[0], TCSANOW, &t);
}
/* The first thread has it. Nothing else is in its page, or near it. */
static void taken_lock(W w) {
	w->lock = (int *)((char *)mmap(0, 8 << 20, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0) + (4 << 20));
	*w->lock = getpid();
}
static void semaphore(W w) { w->id = semget(IPC_PRIVATE, 1, 0600); }
static void queue(W w) { w->id = msgget(IPC_PRIVATE, 0600); }
static void full(W w) { static char b[1024]; socketpair(AF_UNIX, SOCK_DGRAM, 0, w->fd); while (send(w->fd[0], b, sizeof b, MSG_DONTWAIT) > 0) {} }

static long in_nanosleep(W w) { return syscall(SYS_nanosleep, &w->time, 0); }
static long in_sleep(W w) { struct timespec left = {0}; long r = nanosleep(&w->time, &left); return r && !(left.tv_sec > HOUR / 2 && left.tv_sec < HOUR) ? 999 : r; }
static long in_sleep_since_boot(W w) { return syscall(SYS_clock_nanosleep, CLOCK_BOOTTIME, 0, &w->time, 0); }
static long in_sleep_until(W w) { struct timespec t; return syscall(SYS_clock_nanosleep, CLOCK_MONOTONIC, TIMER_ABSTIME, from_now(w, CLOCK_MONOTONIC, &t), 0); }
static long in_pause(W w) { (void)w; return pause(); }
static long in_sigsuspend(W w) { sigset_t s; (void)w; pthread_sigmask(0, 0, &s); return sigsuspend(&s); }
static long in_poll(W w) { return poll(&(struct pollfd){w->fd[0], POLLIN, 0}, 1, ms(w)); }
static long in_endless_poll(W w) { return poll(&(struct pollfd){w->fd[0], POLLIN, 0}, 1, -1); }
static long in_ppoll(W w) { return ppoll(&(struct pollfd){w->fd[0], POLLIN, 0}, 1, &w->time, 0); }
#ifdef SYS_select
static long in_select(W w) { fd_set s; FD_ZERO(&s); FD_SET(w->fd[0], &s); return syscall(SYS_select, w->fd[0] + 1, &s, 0, 0, &(struct timeval){w->time.tv_sec, 0}); }
#else
static long in_select(W w) { fd_set s; FD_ZERO(&s); FD_SET(w->fd[0], &s); return select(w->fd[0] + 1, &s, 0, 0, &(struct timeval){w->time.tv_sec, 0}); }
#endif
static long in_pselect(W w) { fd_set s; FD_ZERO(&s); FD_SET(w->fd[0], &s); return pselect(w->fd[0] + 1, &s, 0, 0, &w->time, 0); }
static long in_epoll_wait(W w) { struct epoll_event e; return epoll_wait(epoll_of(w), &e, 1, ms(w)); }
static long in_endless_epoll_wait(W w) { struct epoll_event e; return epoll_wait(epoll_of(w), &e, 1, -1); }
static long in_epoll_pwait(W w) { struct epoll_event e; sigset_t s; pthread_sigmask(0, 0, &s); return epoll_pwait(epoll_of(w), &e, 1, ms(w), &s); }
static long in_epoll_pwait2(W w) { struct epoll_event e; struct timespec t = w->time; long r = epoll_pwait2(epoll_of(w), &e, 1, &t, 0); return t.tv_sec == w->time.tv_sec ? r : 999; }
static long in_futex(W w) { return syscall(SYS_futex, &w->word, FUTEX_WAIT_PRIVATE, 0, &w->time); }
static long in_endless_futex(W w) { return syscall(SYS_futex, &w->word, FUTEX_WAIT_PRIVATE, 0, 0); }
static long in_sem_clockwait(W w) { struct timespec t; return sem_clockwait(&w->sem, CLOCK_MONOTONIC, from_now(w, CLOCK_MONOTONIC, &t)); }
static long in_semop(W w) { return syscall(SYS_semop, w->id, &(struct sembuf){0, -1, 0}, 1); }
static long in_semtimedop(W w) { struct timespec t = w->time; return semtimedop(w->id, &(struct sembuf){0, -1, 0}, 1, &t); }
static long in_msgrcv(W w) { long m[2]; return msgrcv(w->id, m, 8, 0, 0); }
static long in_sigwaitinfo(W w) { sigset_t s; (void)w; return sigwaitinfo(only(&s, SIGPWR), 0); }
static long in_sigtimedwait(W w) { sigset_t s; struct timespec t = w->time; return sigtimedwait(only(&s, SIGPWR), 0, &t); }
static long in_io_getevents(W w) { aio_context_t c = 0; struct io_event e; struct timespec t = w->time; syscall(SYS_io_setup, 1, &c); return syscall(SYS_io_getevents, c, 1, 1, &e, &t); }
static long in_read(W w) { char c; return read(w->fd[0], &c, 1); }
static long in_timed_recv(W w) { char c; set_timeout(w, w->fd[0], SO_RCVTIMEO); return kept(w, w->fd[0], SO_RCVTIMEO, recv(w->fd[0], &c, 1, 0)); }
static long in_timed_write(W w) { set_timeout(w, w->fd[0], SO_SNDTIMEO); return kept(w, w->fd[0], SO_SNDTIMEO, write(w->fd[0], "", 1)); }
static long in_accept(W w) { return accept(w->fd[0], 0, 0) < 0 ? -1 : 0; }
static long in_timed_accept(W w) { set_timeout(w, w->fd[0], SO_RCVTIMEO); return kept(w, w->fd[0], SO_RCVTIMEO, in_accept(w)); }
static long in_terminal_read(W w) { struct termios t; long r = in_read(w); return !r && (tcgetattr(w->fd[0], &t) || t.c_cc[VTIME] != 10 * TIMEOUT) ? 999 : r; }
static long in_inheriting_lock(W w) { return syscall(SYS_futex, w->lock, FUTEX_LOCK_PI_PRIVATE, 0, 0); }
static long in_flock(W w) { return flock(w->fd[0], LOCK_EX); }
/* These two wait for one short timer after the other. A timer that gets lost leaves them waiting. */
static long in_alarms(W w) {
	sigset_t s, before;
	(void)w; pthread_sigmask(0, 0, &before); s = before; sigdelset(&s, SIGALRM);
	for (; !ending; sigsuspend(&s)) setitimer(ITIMER_REAL, &(struct itimerval){.it_value = {0, 5000}}, 0);
	return handled = 0;
}
static long in_timers(W w) {
	sigset_t s; timer_t t; siginfo_t got;
	timer_create(CLOCK_MONOTONIC, &(struct sigevent){.sigev_notify = SIGEV_SIGNAL, .sigev_signo = SIGRTMIN, .sigev_value.sival_ptr = w}, &t);
	while (!ending) {
		timer_settime(t, 0, &(struct itimerspec){.it_value = {0, 5000000}}, 0);
		if (sigwaitinfo(only(&s, SIGRTMIN), &got) < 0 || got.si_ptr != w) return -1;
	}
	return sigtimedwait(&s, 0, &(struct timespec){0, 0}) < 0 ? 0 : 999; /* none has come twice */
}

static void interrupt(W w) { while (!w->ended) { pthread_kill(w->thread, SIGQUIT); usleep(100000); } }
static void feed(W w) { while (write(w->fd[1], "x", 1) < 0) {} }
static void hand_on(W w) { syscall(SYS_futex, w->lock, FUTEX_UNLOCK_PI_PRIVATE); }
static void drain(W w) { char c; while (recv(w->fd[1], &c, 1, MSG_DONTWAIT) > 0) {} }
static void wake(W w) { syscall(SYS_futex, &w->word, FUTEX_WAKE_PRIVATE, 1); }
static void post(W w) { sem_post(&w->sem); }
static void raise_semaphore(W w) { semop(w->id, &(struct sembuf){0, 1, 0}, 1); }
static void send_message(W w) { msgsnd(w->id, (long[]){1, 1}, 8, 0); }
static void send_signal(W w) { pthread_kill(w->thread, SIGPWR); }
static void dial(W w) { connect(socket(AF_UNIX, SOCK_STREAM, 0), (void *)&w->address, sizeof w->address); }
static void unlock(W w) { flock(w->fd[1], LOCK_UN); }
static void nothing(W w) { (void)w; }

enum { TIMED = 1, FIRST = 2, ALONE = 4, DEAF = 8 }; /* has a timeout; is also made by first threads; only by one; no signal ends it */
#define CALL(name, prepare, satisfy, flags) {#name, prepare, in_##name, satisfy, flags}
static const struct call { const char *name; void (*prepare)(W); long (*wait)(W); void (*satisfy)(W); int flags; } calls[] = {
	CALL(nanosleep, nothing, interrupt, TIMED | FIRST), CALL(sleep, nothing, interrupt, TIMED | FIRST),
	CALL(sleep_since_boot, nothing, interrupt, TIMED), CALL(sleep_until, nothing, interrupt, TIMED),
	CALL(pause, nothing, interrupt, 0), CALL(sigsuspend, nothing, interrupt, 0),
	CALL(poll, pair, feed, TIMED | FIRST), CALL(endless_poll, pair, feed, 0), CALL(ppoll, pair, feed, TIMED),
	CALL(select, pair, feed, TIMED), CALL(pselect, pair, feed, TIMED),
	CALL(epoll_wait, pair, feed, TIMED | FIRST), CALL(endless_epoll_wait, pair, feed, 0),
	CALL(epoll_pwait, pair, feed, TIMED), CALL(epoll_pwait2, pair, feed, TIMED),
	CALL(futex, nothing, wake, TIMED | FIRST), CALL(endless_futex, nothing, wake, 0), CALL(sem_clockwait, nothing, post, TIMED),
	CALL(semop, semaphore, raise_semaphore, 0), CALL(semtimedop, semaphore, raise_semaphore, TIMED), CALL(msgrcv, queue, send_message, 0),
	CALL(sigwaitinfo, nothing, send_signal, 0), CALL(sigtimedwait, nothing, send_signal, TIMED | FIRST),
	CALL(io_getevents, nothing, interrupt, TIMED),
	CALL(read, pair, feed, FIRST), CALL(timed_recv, pair, feed, TIMED), CALL(timed_write, full, drain, TIMED),
	CALL(accept, listener, dial, 0), CALL(timed_accept, listener, dial, TIMED), CALL(flock, lock_twice, unlock, 0),
	CALL(terminal_read, terminal, feed, TIMED), CALL(inheriting_lock, taken_lock, hand_on, DEAF),
	CALL(alarms, nothing, nothing, ALONE), CALL(timers, nothing, nothing, ALONE),
};

static struct waiter waiters[sizeof calls / sizeof *calls * EVENTS];
static int count;

static W add(const struct call *call, enum event event, int first) {
	waiters[count] = (struct waiter){call, event, first, {event == TIMES_OUT ? TIMEOUT : HOUR, 0}, .thread = pthread_self()};
	return &waiters[count++];
}

static void *wait_in(void *arg) {
	W w = arg;
	char name[96];
	struct timespec from, to;
	snprintf(name, sizeof name, "%s/%s/%s", w->call->name, events[w->event], w->first ? "first" : "later");
	sem_init(&w->sem, 0, 0);
	w->call->prepare(w);
	dprintf(1, "waits %s %d %d\n", name, getpid(), gettid());
	clock_gettime(CLOCK_MONOTONIC, &from);
	long result = w->call->wait(w);
	int failure = result < 0 ? errno : 0;
	clock_gettime(CLOCK_MONOTONIC, &to);
	dprintf(1, "ended %s %ld result=%ld,errno=%d,handled=%d,at-the-end=%d\n", name,
		((to.tv_sec - from.tv_sec) * 1000000000 + to.tv_nsec - from.tv_nsec) / 1000000, result, failure, handled, ending);
	w->ended = 1;
	return 0;
}

static void quit(int signal) { (void)signal; }

/* Waits for SIGHUP, and then ends the process's calls. It would take a signal that is meant for the first thread. */
static void *finish(void *unused) {
	sigset_t s;
	while (sigwaitinfo(only(&s, SIGHUP), 0) < 0) {}
	ending = 1;
	for (W w = waiters; w < waiters + count; w++)
		if (!w->ended) w->call->satisfy(w);
	return unused;
}

static void start(pthread_t *thread, void *(*run)(void *), void *arg) {
	pthread_attr_t small;
	pthread_attr_init(&small);
	pthread_attr_setstacksize(&small, 1 << 16);
	pthread_create(thread, &small, run, arg);
}

/* Returns in the parent. The child makes the call in its first thread. */
static void in_first_thread(const struct call *call, enum event event) {
	pthread_t finisher;
	if (fork()) return;
	W w = add(call, event, 1);
	start(&finisher, finish, 0);
	wait_in(w);
	for (;;) pause();
}

int main(int argc, char **argv) {
	sigset_t s;
	int expected = 0, packets[2];
	sigaction(SIGUSR1, &(struct sigaction){.sa_handler = handle}, 0);
	sigaction(SIGUSR2, &(struct sigaction){.sa_handler = handle, .sa_flags = SA_RESTART}, 0);
	sigaction(SIGALRM, &(struct sigaction){.sa_handler = handle}, 0);
	sigaction(SIGQUIT, &(struct sigaction){.sa_handler = quit}, 0);
	only(&s, SIGHUP); sigaddset(&s, SIGPWR); sigaddset(&s, SIGALRM); sigaddset(&s, SIGRTMIN);
	sigprocmask(SIG_BLOCK, &s, 0);
	fcntl(1, F_SETFL, O_APPEND);
#define EACH for (const struct call *c = calls; c < calls + sizeof calls / sizeof *calls; c++) for (enum event e = 0; e < (c->flags & (ALONE | DEAF) ? 1 : c->flags & TIMED ? EVENTS : TIMES_OUT); e++)
	EACH if (c->flags & (FIRST | ALONE) && e != RESTARTING && e != IGNORED) expected++, in_first_thread(c, e);
	/* CRIU comes to this child last, and fails at its pipe. */
	if (argc > 1 && !strcmp(argv[1], "undumpable") && !fork() && !pipe2(packets, O_DIRECT))
		for (;;) pause();
	EACH if (!(c->flags & ALONE)) { W w = add(c, e, 0); expected++; start(&w->thread, wait_in, w); }
	dprintf(1, "expect %d\n", expected);
	finish(0);
	for (;;) pause();
}
