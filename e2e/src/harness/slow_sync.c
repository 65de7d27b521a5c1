// Adds 10 ms to every sync, and holds it for as long as the file SLOW_SYNC_HOLD exists.
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

static int delayed(long call, int file) {
    const char *hold = getenv("SLOW_SYNC_HOLD");
    do {
        usleep(10000);
    } while (hold && access(hold, F_OK) == 0);
    return syscall(call, file);
}

int fsync(int file) { return delayed(SYS_fsync, file); }

int fdatasync(int file) { return delayed(SYS_fdatasync, file); }
