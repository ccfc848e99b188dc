#include "tests/sim/preload/timers.h"

namespace shoal::sim {
namespace {

void Put(Timer* timer, int position) {
  world->timers[position] = timer;
  timer->position = position;
}

void Sift(Timer* timer, int at) {
  Timer** heap = world->timers;
  for (; at > 1 && heap[at / 2]->due > timer->due; at /= 2) Put(heap[at / 2], at);
  for (int child = 2 * at; child <= world->timer_count; at = child, child *= 2) {
    if (child < world->timer_count && heap[child + 1]->due < heap[child]->due) ++child;
    if (heap[child]->due >= timer->due) break;
    Put(heap[child], at);
  }
  Put(timer, at);
}

}  // namespace

void Arm(Timer& timer, Time due) {
  if (due >= kNever) return Disarm(timer);
  timer.due = due;
  Sift(&timer, timer.position ? timer.position : ++world->timer_count);
}

void Disarm(Timer& timer) {
  if (!timer.position) return;
  Timer* last = world->timers[world->timer_count--];
  if (last != &timer) Sift(last, timer.position);
  timer.position = 0;
}

}  // namespace shoal::sim
