// Preloaded into the server: reads of the 4 KiB at BAD_POSITION of the file with the inode BAD_INODE fail with EIO.
#define _GNU_SOURCE
#include <errno.h>
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

ssize_t pread64(int descriptor, void *buffer, size_t length, off64_t position) {
    struct stat file;
    off64_t bad = atoll(getenv("BAD_POSITION"));
    int is_bad_file = fstat(descriptor, &file) == 0 && file.st_ino == strtoull(getenv("BAD_INODE"), NULL, 10);
    if (is_bad_file && position < bad + 4096 && position + (off64_t)length > bad) {
        errno = EIO;
        return -1;
    }
    return syscall(SYS_pread64, descriptor, buffer, length, position);
}
