// Journal: what happened in the cluster and what the metaserver decided, each with what led to it.
//
//   uint64_t dead = journal.Note({.kind = EventKind::kServerDead, .text = "...", .server = id});
//   journal.Note({.kind = EventKind::kCopied, .text = "...", .chunk = chunk, .server = target, .cause =
//   dead});
#pragma once

#include <atomic>
#include <deque>
#include <functional>
#include <memory>
#include <string>
#include <unordered_map>
#include <vector>

#include "common/base/event_loop.h"
#include "common/base/function_ref.h"
#include "common/base/ids.h"
#include "common/base/work_queue.h"
#include "common/os/files.h"
#include "metaserver/events/author.h"
#include "metaserver/events/kinds.h"

namespace shoal::pb {
class Event;
}

namespace shoal::meta {

class JournalFile;

// An event as its author gives it. A plain value; what is 0 does not apply. The text is a whole sentence for people: it
// names the things, and stands in the log as well.
struct Event {
  EventKind kind;
  std::string text;
  ChunkId chunk{};
  InodeId inode{};
  ServerId server{};
  SessionId session{};
  uint64_t cause = 0;  // number of the event that led to it; see About
  Author by{};         // of an administrative change; it is added to the text
};

// Keeps the newest events in memory, those of single chunks apart from all others, and in files beside the database,
// which a thread of its own writes: nobody waits for them, they are never synced, and what is damaged in them is left
// out at the next start. A `kill -9` may take the last tenth of a second. Owner: Core. Open and Stop are called on a
// plain thread, all else on the namespace thread.
class Journal {
 public:
  // `now_ns`: the wall clock.
  Journal(EventLoop& loop, Files& files, std::string dir, std::function<int64_t()> now_ns);
  ~Journal();
  // Takes in the events of before.
  void Open();
  // Writes what is not written yet.
  void Stop();

  // Logs it, too, unless it is one of a flood of routine events of single chunks. Returns its number: that of the last
  // event about the same thing, if that said the same. Cheap: no file and no lock is touched.
  uint64_t Note(Event event);
  // On a standby (mirror.h): an event of the primary, with a higher number than all that are kept.
  void Take(pb::Event event);
  // Forgets all events, in the files too.
  void Clear();
  // The last event about the chunk itself, or about the server and no chunk: the cause of what follows from it. 0:
  // none.
  uint64_t About(ChunkId chunk) const;
  uint64_t About(ServerId server) const;

  using EventPtr = std::shared_ptr<const pb::Event>;
  // Those with a higher number than `after`, oldest first.
  std::vector<EventPtr> After(uint64_t after) const;
  // The first `most` of those for which `wanted` holds, from the oldest or from the newest on, and in that order. It
  // takes several turns if it has to look at many; what is noted meanwhile is left out.
  enum class From { kOldest, kNewest };
  Task<std::vector<EventPtr>> Select(uint64_t after, From from, size_t most,
                                     FunctionRef<bool(const pb::Event&)> wanted) const;
  // Null: there is none.
  EventPtr Newest() const;
  // Null: it is not kept any more.
  EventPtr Find(uint64_t number) const;
  uint64_t last() const { return last_; }
  // Events up to this time may have been dropped to make room. 0: none were.
  int64_t dropped_ns() const { return dropped_ns_; }
  // Has its thread write a file of somebody else, too.
  void Write(std::move_only_function<void()> write) {
    if (writer_) writer_->Push(std::move(write));
  }
  // Wakes those who follow.
  WaitList& noted() { return noted_; }

 private:
  // A bounded run of events and its file.
  struct Track {
    size_t limit = 0;
    std::deque<EventPtr> events;
    uint64_t written = 0;  // number of the last one that the thread was given
    std::unique_ptr<JournalFile> file;
  };
  void Log(const EventKindInfo& info, const std::string& text);
  uint64_t SaidBefore(const EventKindInfo& info, const Event& event) const;
  void Keep(Track& track, EventPtr event);
  void Index(const pb::Event& event);
  void WriteSoon();
  void Write();

  EventLoop& loop_;
  std::function<int64_t()> now_ns_;
  uint64_t last_ = 0;
  int64_t dropped_ns_ = 0;
  Track cluster_, chunks_;
  size_t chunk_lines_ = 0;  // for the log, in the period that ends then:
  std::chrono::steady_clock::time_point lines_until_;
  std::unordered_map<uint64_t, uint64_t> about_chunk_;
  std::unordered_map<uint32_t, uint64_t> about_server_;
  WaitList noted_;
  std::unique_ptr<EventLoop::Timer> timer_;
  std::shared_ptr<std::atomic<bool>> writing_ = std::make_shared<std::atomic<bool>>(false);
  std::unique_ptr<WorkQueue> writer_;
};

}  // namespace shoal::meta
