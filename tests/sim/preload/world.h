// The state that all processes of a simulation share, in one sparse file that each maps at the same address.
// Only the one running thread touches it, so there are no locks. Everything starts as zero bytes.
#pragma once

#include <sys/types.h>

#include <algorithm>
#include <cstdint>
#include <cstring>
#include <span>

#include "tests/sim/preload/libc.h"

namespace shoal::sim {

// A duration or an instant, in nanoseconds. Instants count from the simulation's start, whatever any machine's clock
// shows.
using Time = int64_t;
inline constexpr Time kMicrosecond = 1000, kMillisecond = 1000 * kMicrosecond, kSecond = 1000 * kMillisecond;
inline constexpr Time kNever = INT64_MAX / 2;
inline constexpr int kMachines = 64, kDisks = 128, kProcesses = 512, kThreads = 4096, kObjects = 4096;
inline constexpr int kControl = 0;  // the number of the machine on which the test scenario starts
inline constexpr size_t kRingBytes = 1 << 20, kJournalBytes = 1 << 30, kInodes = 1 << 20;

// Ends the whole simulation. The formatted message is reported as `Run.problem` in launch.py.
[[noreturn, gnu::format(printf, 1, 2)]] void GiveUp(const char* format, ...);

// A stream of random numbers (SplitMix64).
struct Random {
  uint64_t state;
  uint64_t Next() {
    uint64_t z = state += 0x9e3779b97f4a7c15;
    z = (z ^ z >> 30) * 0xbf58476d1ce4e5b9;
    z = (z ^ z >> 27) * 0x94d049bb133111eb;
    return z ^ z >> 31;
  }
  int64_t Below(int64_t limit) { return limit > 1 ? Next() % limit : 0; }
  bool OneIn(int64_t n) { return n > 0 && Below(n) == 0; }
};

// A fixed-size pool of slots. T must have a member `used`; clearing that member frees the slot.
template <typename T, int kSize>
struct Table {
  int size;
  T slots[kSize];
  T* begin() { return slots; }
  T* end() { return slots + size; }
  int IndexOf(const T& slot) const { return &slot - slots; }
  T& Add(const char* what) {
    T* slot = std::find_if(begin(), end(), [](const T& one) { return !one.used; });
    if (slot == end() && size++ == kSize) GiveUp("more than %d %s", kSize, what);
    *slot = T{.used = true};
    return *slot;
  }
};

// A simulated host. `uptime` is what its CLOCK_BOOTTIME showed at the simulation time `since`.
struct Machine {
  bool used, off;
  char name[64];
  uint64_t boot_id;
  Time since, uptime, slept, wall_offset, suspended_until, slowness;
  int64_t drift_ppm;
  uint32_t ports_taken;
};

// A real process that takes part in the simulation.
struct Process {
  bool used, frozen;
  pid_t pid;
  int machine;
  uint64_t signals;  // pending; bit N is signal N
};

struct Thread;
struct Object;

// An entry of the event queue. When it is due, it wakes `thread` or fires `object`; only one of them is set.
struct Timer {
  Time due;
  int position;  // index in the heap World::timers; 0 if the timer is not armed
  Thread* thread;
  Object* object;
};

// A real thread, which sleeps on the futex `turn` unless it is the running one.
struct Thread {
  enum State { kRunning, kRunnable, kWaiting, kDelayed, kFrozen };
  bool used, timed_out;
  State state;
  int turn, machine, holds;  // while `holds` is positive, the thread is not preempted
  pid_t tid;
  Process* process;
  uint64_t key;  // what the thread waits for while it is kWaiting; see Key in scheduler.h
  Thread* next_waiter;
  Timer timer;
  Time not_before;
  pthread_t handle;
  void* (*function)(void*);
  void* argument;
};

// An IPv4 address and port in host order. For a Unix socket, the disk and inode of its file.
struct Endpoint {
  uint32_t host, port;
};

// One end of a connection, with the state of the byte stream that it sends. `written`, `delivered`, `acknowledged` and
// `consumed` count the bytes of that stream.
struct Socket {
  enum State { kFresh, kListening, kConnecting, kEstablished, kDead };
  struct Segment {
    uint64_t end;
    Time due;
  };
  static constexpr int kSegments = 16;
  State state;
  bool local, keep_alive, abortive;  // local: AF_UNIX. abortive: closing sends a reset
  bool fin_sent, fin_delivered, read_shut;
  int error, machine, peer_machine, in_flight;
  Endpoint self, remote;
  Object *peer, *next_unaccepted;
  uint64_t written, delivered, acknowledged, consumed, ring_start;
  Time user_timeout, probe_after, probe_every, last_heard, stuck_since, backoff;
  Segment segments[kSegments];
};

// What a simulated descriptor refers to.
struct Object {
  enum Kind { kSocket, kEventFd, kTimerFd, kSignalFd, kEpoll };
  bool used, nonblocking, polled, queued;
  Kind kind;
  int references;
  Process* owner;  // null once it is closed
  Timer timer;
  uint64_t value;  // the counter of an eventfd or timerfd, or the signal mask of a signalfd
  clockid_t clock;
  // `epoll` is the epoll instance that watches this object. `next_ready` links the list of watched objects that may be
  // ready; in the epoll instance itself, it is the head of that list.
  Object *epoll, *next_ready;
  uint32_t interest;
  uint64_t user_data;
  Socket socket;
};

// The network faults in one direction between two machines. A field that is 0 means no such fault.
struct Link {
  int64_t cut, delay, largest_packet, bytes_per_second, stall_after;
};

// What happens to a packet. The values match the class Port in world.py.
enum class Verdict : uint8_t { kPass, kDrop, kRefuse };

// A firewall rule: packets from other machines to `port` on `machine` get `verdict`.
struct PortRule {
  bool used;
  int machine;
  uint32_t port;
  Verdict verdict;
};

// Bit flags for the kinds of disk call that a fault can affect. The values match the class Calls in world.py.
enum DiskCall {
  kOpen = 1,
  kRead = 2,
  kWrite = 4,
  kGrow = 8,
  kSync = 16,
  kCreate = 32,
  kRename = 64,
  kOpenToWrite = 128,
  kStat = 256,
};

// What stat reports for a file in place of the real values. `number` is 0, unless a simulated power cut has recreated a
// removed file: then it is the file's original inode number.
struct Inode {
  Time modified, changed;
  uint64_t number;
};

// A simulated disk, backed by a private tmpfs. Disk 0 is the simulation's root directory (ROOT in world.py), which has
// no faults and no undo journal.
struct Disk {
  bool used, ext4, rewriting;  // rewriting: a power cut or decay is changing files; keep no journal or times
  dev_t device;
  int machine, failing, error, one_in, hanging, cache_hits, remounts;
  uint64_t failing_inode, faults_hit, journal_size, records;
  Time delay;
};

// Records that the log file `inode` had this size at this simulated time.
struct LogMark {
  int64_t time, inode, size;
};

// The start of the shared file, which supervisor.py also reads and writes. It must match the class Header there.
struct Header {
  int64_t seed, time_limit, stop_at, tracing;
  int64_t now, events, switches, running_pid, running_tid, stopped;
  int64_t marks_offset, marks_size, trace_offset, trace_size;
  uint64_t hash;
  char problem[512];
};

// The layout of the whole file that all processes of a simulation share.
struct World : Header {
  static constexpr int kBuckets = 1024;
  Random scheduling, network, storage, entropy;
  int preemption, short_transfers, runnable_count, timer_count;
  int newcomer_pending;  // a futex, 1 while the starting process of `newcomer` has not loaded this library yet
  Thread* newcomer;
  pid_t leaving_pid, leaving_tid;  // an exiting thread (tid 0: whole process); must be gone before the next one runs
  Thread* waiters[kBuckets];
  Thread* runnable[kThreads];
  Timer* timers[1 + kThreads + kObjects];
  Table<Machine, kMachines> machines;
  Table<Disk, kDisks> disks;
  Table<PortRule, 256> port_rules;
  Table<Process, kProcesses> processes;
  Table<Thread, kThreads> threads;
  Table<Object, kObjects> objects;
  Link links[kMachines][kMachines];
  LogMark marks[1 << 24];
  Inode inodes[kDisks][kInodes];
  alignas(4096) char rings[kObjects][kRingBytes];
  char journals[kDisks][kJournalBytes];
  char trace[size_t{4} << 30];
};

inline World* world;
[[gnu::tls_model("initial-exec")]] inline thread_local Thread* self;

inline Machine& MachineAt(int number) { return world->machines.slots[number]; }

// Maps the shared file, and points `world` to it. In the simulation's first process, also initializes it and returns
// true.
bool MapWorld();

// Adds an event to the run's hash, which shows whether two runs were identical, and to the trace if tracing is on.
void Note(const char* what, uint64_t subject, uint64_t value);
uint64_t HashOf(const void* bytes, size_t size);

// Returns the number of the machine with this name. If there is none, adds one and boots it.
int MachineNamed(const char* name);

}  // namespace shoal::sim
