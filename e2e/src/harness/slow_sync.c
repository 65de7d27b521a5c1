// Adds 10 ms to every sync, and holds it for as long as the file SLOW_SYNC_HOLD exists. Files beside it concern one process: `….PID.hang`
// holds its syncs likewise, and `….PID.slow` makes them take 200 ms.
#include <stdio.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int is_set(const char *hold, const char *ending) {
    char path[4096];
    snprintf(path, sizeof path, "%s.%d.%s", hold, getpid(), ending);
    return access(path, F_OK) == 0;
}

static int delayed(long call, int file) {
    const char *hold = getenv("SLOW_SYNC_HOLD");
    if (hold && is_set(hold, "slow")) {
        usleep(190000);
    }
    do {
        usleep(10000);
    } while (hold && (access(hold, F_OK) == 0 || is_set(hold, "hang")));
    return syscall(call, file);
}

int fsync(int file) { return delayed(SYS_fsync, file); }

int fdatasync(int file) { return delayed(SYS_fdatasync, file); }
