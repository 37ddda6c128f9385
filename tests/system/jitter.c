// Preloaded by with-jitter: makes some of the daemon's clock_gettime calls sleep, to vary the order of its threads.
#define _GNU_SOURCE
#include <dlfcn.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

enum { MAX_SLEEP_US = 100000 };

static int (*real)(clockid_t, struct timespec *);
// One in this many calls sleeps; 0 in other programs.
static unsigned period;

__attribute__((constructor)) static void start(void) {
    real = dlsym(RTLD_NEXT, "clock_gettime");
    const char *text = getenv("P2P_SYNC_JITTER");
    if (text && strcmp(program_invocation_short_name, "p2p_sync_daemon") == 0) period = (unsigned)atoi(text);
}

int clock_gettime(clockid_t clock, struct timespec *time) {
    static __thread unsigned seed;
    if (!real) start();
    int result = real(clock, time);
    if (result == 0 && period) {
        if (!seed) seed = (unsigned)time->tv_nsec;
        // The caller goes on with a time that is already past, as after losing the processor.
        if (rand_r(&seed) % period == 0) usleep(rand_r(&seed) % MAX_SLEEP_US);
    }
    return result;
}
