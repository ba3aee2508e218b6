// The emulated disk of bench/compare/slow-disk.mjs, loaded with LD_PRELOAD. Each fsync, fdatasync and O_DSYNC
// write first occupies the disk for SYNC_MS. The disk serves one sync at a time, so a store with several logs
// gains nothing from them. All processes map QUEUE_FILE, which holds the time at which the disk becomes free.

#define _GNU_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <stdatomic.h>
#include <stdint.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <time.h>
#include <unistd.h>

static const int64_t ns_per_second = 1000000000;
static _Atomic int64_t *free_at;

__attribute__((constructor)) static void map_queue(void) {
  int file = open(QUEUE_FILE, O_RDWR);
  free_at = mmap(NULL, sizeof *free_at, PROT_READ | PROT_WRITE, MAP_SHARED, file, 0);
  if (free_at == MAP_FAILED) {
    perror(QUEUE_FILE);
    _exit(1);
  }
  close(file);
}

// Reserves the next free period without a lock, so that a descheduled thread delays no other thread.
static void wait_for_disk(void) {
  struct timespec time;
  clock_gettime(CLOCK_MONOTONIC, &time);
  int64_t now = time.tv_sec * ns_per_second + time.tv_nsec;
  int64_t reserved = *free_at;
  int64_t end;
  do {
    end = (reserved > now ? reserved : now) + SYNC_MS * (ns_per_second / 1000);
  } while (!atomic_compare_exchange_weak(free_at, &reserved, end));
  time = (struct timespec){.tv_sec = end / ns_per_second, .tv_nsec = end % ns_per_second};
  while (clock_nanosleep(CLOCK_MONOTONIC, TIMER_ABSTIME, &time, NULL) == EINTR) continue;
}

int fsync(int file) {
  wait_for_disk();
  return syscall(SYS_fsync, file);
}

int fdatasync(int file) {
  wait_for_disk();
  return syscall(SYS_fdatasync, file);
}

ssize_t pwrite64(int file, const void *bytes, size_t length, off64_t offset) {
  if (fcntl(file, F_GETFL) & O_DSYNC) wait_for_disk();
  return syscall(SYS_pwrite64, file, bytes, length, offset);
}

ssize_t pwrite(int file, const void *bytes, size_t length, off_t offset) {
  return pwrite64(file, bytes, length, offset);
}
