/*
 * A link with latency, for kernels without netem: slowlink NAMESPACE NAMESPACE gives each of two network namespaces a
 * device "slow", and carries packets between them. slow_link.py compiles this, and gives the devices their addresses.
 *
 * Each line on standard input sets the delay in each direction, in microseconds, and is answered with an empty line.
 * The program exits at the end of its input.
 */
#define _GNU_SOURCE
#include <fcntl.h>
#include <linux/if.h>
#include <linux/if_tun.h>
#include <poll.h>
#include <sched.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/ioctl.h>
#include <sys/prctl.h>
#include <time.h>
#include <unistd.h>

enum { kSecond = 1000000000, kMaxPacket = 66000, kRingBytes = 64 << 20 };

struct packet {
  int64_t due_ns;
  int to, size;
  char bytes[];
};

/* A ring buffer of the packets being delayed, oldest first, from offset `first` to offset `end`. A packet never begins
 * beyond kRingBytes, but may end there. */
static _Alignas(8) char ring[kRingBytes + 2 * kMaxPacket];
static size_t first, end;

static struct packet* at(size_t place) { return (struct packet*)(ring + place); }

static size_t after(size_t place) {
  const size_t next = place + sizeof(struct packet) + (at(place)->size + 7) / 8 * 8;
  return next < kRingBytes ? next : 0;
}

static int has_room(void) { return (first + kRingBytes - end - 1) % kRingBytes > 2 * kMaxPacket; }

static int64_t now_ns(void) {
  struct timespec now;
  clock_gettime(CLOCK_MONOTONIC, &now);
  return now.tv_sec * kSecond + now.tv_nsec;
}

/* Creates the TUN device "slow" in a network namespace. Packets keep their IFF_VNET_HDR header, so neither end computes
 * checksums, just as with a network card that offloads them. */
static int open_device(const char* namespace) {
  char path[300];
  snprintf(path, sizeof path, "/run/netns/%s", namespace);
  struct ifreq request = {.ifr_name = "slow", .ifr_flags = IFF_TUN | IFF_NO_PI | IFF_VNET_HDR};
  if (setns(open(path, O_RDONLY), CLONE_NEWNET) == 0) {
    const int fd = open("/dev/net/tun", O_RDWR | O_NONBLOCK);
    if (fd >= 0 && ioctl(fd, TUNSETIFF, &request) == 0 && ioctl(fd, TUNSETOFFLOAD, TUN_F_CSUM) == 0) return fd;
  }
  perror(namespace);
  exit(1);
}

static void take_in(int from, int to, int64_t delay_ns) {
  if (first == end) first = end = 0; /* restart an empty ring at 0, to stay within the CPU cache */
  struct packet* packet = at(end);
  packet->size = read(from, packet->bytes, kMaxPacket);
  packet->to = to;
  packet->due_ns = now_ns() + delay_ns;
  if (packet->size > 0 && has_room()) end = after(end);
}

int main(int argc, char** argv) {
  if (argc != 3) return fputs("usage: slowlink NAMESPACE NAMESPACE\n", stderr), 2;
  struct pollfd inputs[] = {{open_device(argv[1]), POLLIN, 0}, {open_device(argv[2]), POLLIN, 0}, {0, POLLIN, 0}};
  /* Use exact timers and real-time priority, so that a busy machine does not add to the delay. */
  prctl(PR_SET_TIMERSLACK, 1);
  sched_setscheduler(0, SCHED_FIFO, &(struct sched_param){.sched_priority = 2});
  for (int64_t delay_ns = 0;;) {
    const int64_t left = at(first)->due_ns - now_ns(), wait = left > 0 ? left : 0;
    const struct timespec timeout = {wait / kSecond, wait % kSecond};
    ppoll(inputs, 3, first == end ? NULL : &timeout, NULL);
    for (int i = 0; i < 2; ++i) {
      if (inputs[i].revents) take_in(inputs[i].fd, inputs[1 - i].fd, delay_ns);
    }
    for (; first != end && at(first)->due_ns <= now_ns(); first = after(first)) {
      if (write(at(first)->to, at(first)->bytes, at(first)->size) < 0) continue; /* a link may drop packets */
    }
    if (inputs[2].revents) {
      char line[32] = "";
      if (read(0, line, sizeof line - 1) <= 0 || write(1, "\n", 1) != 1) return 0;
      delay_ns = 1000 * atoll(line);
    }
  }
}
